/**
 * Node.js module hooks that apply a seeded (deliberate) bug to the product's compiled files as they are loaded.
 * mutation-loader.ts registers them.
 */
import type { InitializeHook, LoadHook } from 'node:module'
import { ALL_MUTATIONS } from './mutants.js'
import type { SourceEdit } from './mutations.js'

let activeEdits: readonly SourceEdit[] = []

export const initialize: InitializeHook<{ name: string } | { edits: readonly SourceEdit[] }> = (data) => {
  const edits = 'edits' in data ? data.edits : ALL_MUTATIONS.find(({ name }) => name === data.name)?.edits
  if (edits === undefined) throw new Error(`no mutation is called ${'name' in data && data.name}`)
  activeEdits = edits
}

/** Returns the edited source of a module. The file on disk stays unchanged. */
export const load: LoadHook = async (url, context, next) => {
  const loaded = await next(url, context)
  const edits = activeEdits.filter(({ file }) => url.endsWith(`/packages/${file}`))
  if (edits.length === 0) return loaded
  let source = Buffer.from(loaded.source as Uint8Array).toString('utf8')
  for (const { file, find, replace } of edits) {
    if (!source.includes(find)) throw new Error(`a mutation no longer applies: ${file} has no ${JSON.stringify(find)}`)
    source = source.replaceAll(find, replace)
  }
  return { ...loaded, source }
}
