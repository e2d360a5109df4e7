/**
 * Bundles the ES modules of `lib` into shared chunks, because Node.js spends more time on finding and linking hundreds
 * of files than on running them (ADR 112). Each module is in exactly one chunk, so all entry points share its classes
 * and its state. The bundler splits chunks by the entry points that need them, which keeps Node's modules out of the edge.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, isAbsolute, join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build } from 'rolldown'
import { licenseBanner } from './licenses.mjs'

/** The workspaces that are loaded by path: by the commands, by an import that bundlers must not see, or as a keeper. */
const INNER_ENTRIES = ['automerge/dist/index.js', 'cli/dist/index.js', 'events/dist/index.js', 'region/dist/keeper.js']

/** Only edge runtimes call this library. The chunks include its SHA-256, so that Node.js need not load all its files. */
const INCLUDED = /^@noble\/hashes\//

/** Resolves from this file, because `lib` may be outside the repository. */
const resolveIncluded = (id) => (INCLUDED.test(id) ? fileURLToPath(import.meta.resolve(id)) : null)

/** The start of a relative path that is resolved at run time: in a URL, or in the constant of a hidden import. */
const RUNTIME_PATH = /(?<=(?:new URL\(|^const \w+ = )['"`])(?:\.\.\/)+[\w-]+/gm

/** Names a chunk for stack traces. The bundler calls each chunk that ends with a workspace's index `dist`. */
const chunkNameOf = (name, lastModule) => (name === 'dist' && lastModule.split(sep)[0]) || name

/** Returns the modules that an entry file loads at once. */
const modulesOf = (chunks, entry) => {
  const chunkAt = (path) => chunks.find(({ fileName }) => fileName === path)
  if (!chunkAt(entry)) throw new Error(`${entry} is no entry point, so no chunks can be grouped by it`)
  const loaded = new Set([chunkAt(entry)])
  for (const chunk of loaded) for (const path of chunk?.imports ?? []) loaded.add(chunkAt(path))
  return new Set([...loaded].flatMap((chunk) => chunk?.moduleIds ?? []))
}

/**
 * Merges the modules that the edge client shares with other entry points into three chunks. Left to the bundler, they
 * become over twenty, which most other chunks import, and Node.js resolves each of those imports separately. These
 * modules run anywhere, so they do no harm to an entry point that needs only some. A module joins its first group.
 */
const portableGroupsOf = (chunks) => {
  const portable = modulesOf(chunks, 'sojourn/dist/edge.js')
  const sharedWith = (entry) => {
    const modules = modulesOf(chunks, entry)
    return (id) => portable.has(id) && modules.has(id)
  }
  return [
    { name: 'basics', test: sharedWith('cli/dist/index.js') },
    { name: 'session-data', test: sharedWith('sojourn/dist/express.js') },
    { name: 'session-calls', test: sharedWith('sojourn/dist/region.js') },
  ]
}

/**
 * Replaces `modules` with entry files and chunks. All paths are relative to `lib`.
 * @param {string} lib
 * @param {readonly string[]} modules
 * @param {readonly string[]} publicEntries the modules that the manifest exports. They keep their paths
 */
export const bundleIntoChunks = async (lib, modules, publicEntries) => {
  // Every output file is two folders below `lib`, so one path fits whichever file the module ends up in.
  const rebasePaths = (code, file) =>
    code.replace(RUNTIME_PATH, (path) => `../../${relative(lib, join(file, '..', path)).replaceAll(sep, '/')}`)

  const bundle = (groups) =>
    build({
      cwd: lib,
      input: Object.fromEntries([...publicEntries, ...INNER_ENTRIES].map((path) => [path, join(lib, path)])),
      platform: 'neutral',
      tsconfig: false,
      external: (id) => !id.startsWith('.') && !isAbsolute(id) && !INCLUDED.test(id),
      treeshake: { moduleSideEffects: false },
      preserveEntrySignatures: 'strict',
      // An inlined path would show a hidden import to the app's bundler.
      optimization: { inlineConst: false },
      // Both are advice on speed, which whoever packs the package cannot act on.
      checks: { bundlerTimings: false, ineffectiveChunkOptimization: false },
      plugins: [
        { name: 'rebase-paths', transform: rebasePaths },
        { name: 'resolve-included', resolveId: resolveIncluded },
      ],
      write: false,
      output: {
        entryFileNames: '[name]',
        chunkFileNames: ({ name, moduleIds }) =>
          `sojourn/chunks/${chunkNameOf(name, relative(lib, moduleIds.at(-1) ?? lib))}.js`,
        codeSplitting: { groups },
        minify: false,
        minifyInternalExports: false,
        comments: { jsdoc: false },
        postBanner: licenseBanner,
      },
    })
  const { output: unmerged } = await bundle([])
  const { output } = await bundle(portableGroupsOf(unmerged))
  for (const path of modules) rmSync(join(lib, path))
  for (const { fileName, code } of output) {
    mkdirSync(dirname(join(lib, fileName)), { recursive: true })
    writeFileSync(join(lib, fileName), code)
  }
}
