/**
 * Preloaded with `--import` into a process that is to run with a seeded (deliberate) bug. The environment gives either
 * the name of a bug in `ALL_MUTATIONS`, or edits of the compiled product as JSON.
 */
import { register } from 'node:module'

const { SOJOURN_SIM_MUTATION: name, SOJOURN_SIM_EDITS: edits } = process.env
if (name) register('./mutation-hooks.js', import.meta.url, { data: { name } })
else if (edits) register('./mutation-hooks.js', import.meta.url, { data: { edits: JSON.parse(edits) } })
