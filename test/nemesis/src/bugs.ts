/** Seeded bugs, which are put into the servers on purpose to prove that the nemesis finds them. */
import { ALL_MUTATIONS, MUTATIONS, type SourceEdit } from '@sojourn/sim'

export interface Bug {
  readonly name: string
  readonly what: string
  readonly edits: readonly SourceEdit[]
}

const CACHE_TRACKER = 'gateway/dist/cache-tracker.js'

/** Occasionally gives another result for requests of these types. */
const instead = (types: readonly string[], every: number, answer: string): SourceEdit => ({
  file: CACHE_TRACKER,
  find: 'const result = await call.on(this.#sessions);\n        const latest',
  replace: `const isSkipped = ${JSON.stringify(types)}.includes(request.type) && ++counted % ${every} === 0;
        const session = isSkipped && await this.#sessions.get(request.id);
        const result = session ? ${answer} : await call.on(this.#sessions);
        const latest`,
})

/** Declares the variable in which {@link instead} counts. */
const COUNTED: SourceEdit = {
  file: CACHE_TRACKER,
  find: 'export class CacheTracker',
  replace: 'let counted = 0;\nexport class CacheTracker',
}

/** Ignores an option of requests. */
const unsaid = (option: string): SourceEdit => ({
  file: 'wire/dist/client/calls.js',
  find: "if (wireName !== 'within'",
  replace: `if (wireName !== 'within' && wireName !== '${option}'`,
})

export const OWN_BUGS: readonly Bug[] = [
  {
    name: 'skip-every-50th-write',
    what: 'every 50th edit is acknowledged, and not made',
    edits: [COUNTED, instead(['patch', 'replace', 'edits', 'increment'], 50, 'session')],
  },
  {
    name: 'do-not-wait-for-acks',
    what: 'writes at majority and all are acknowledged when they are durable in one region',
    edits: [unsaid('write')],
  },
  {
    name: 'read-here-only',
    what: 'reads at majority and all ask nobody else',
    edits: [unsaid('read')],
  },
  {
    name: 'forget-every-20th-end',
    what: 'every 20th end is acknowledged, and not made',
    edits: [COUNTED, instead(['end'], 20, 'true')],
  },
  {
    name: 'do-it-again',
    what: 'a write that comes again after its connection broke is done again',
    edits: [{ file: 'gateway/dist/connection.js', find: 'else if (!isRepeatable) {', replace: 'else if (false) {' }],
  },
]

/** Includes the bugs of the simulator. */
export const BUGS: readonly Bug[] = [...OWN_BUGS, ...MUTATIONS]

/** The bugs that apply to a region of several processes. */
export const REGION_BUGS: readonly Bug[] = ALL_MUTATIONS

/** The environment that gives servers the bug. @throws for an unknown name */
export const bugEnv = (name: string | undefined, bugs = BUGS): NodeJS.ProcessEnv => {
  if (name === undefined) return {}
  const bug = bugs.find((each) => each.name === name)
  if (bug === undefined)
    throw new Error(`no bug is called ${name}; there are ${bugs.map((each) => each.name).join(', ')}`)
  const loader = new URL('./bugs/mutation-loader.js', import.meta.resolve('@sojourn/sim'))
  return { NODE_OPTIONS: `--import ${loader.href}`, SOJOURN_SIM_EDITS: JSON.stringify(bug.edits) }
}
