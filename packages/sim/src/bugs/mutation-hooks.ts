/**
 * Node.js module hooks that replace compiled files of the product as they are loaded, so that the files on disk stay
 * unchanged. mutation-loader.ts registers them, with the code of a seeded (deliberate) bug.
 */
import type { InitializeHook, LoadHook } from 'node:module'

let codeByUrl: ReadonlyMap<string, string>

export const initialize: InitializeHook<typeof codeByUrl> = (data) => {
  codeByUrl = data
}

export const load: LoadHook = (url, context, next) => {
  const source = codeByUrl.get(url)
  return source === undefined ? next(url, context) : { format: 'module', source, shortCircuit: true }
}
