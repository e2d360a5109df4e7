/**
 * The Vite configuration of the console, the demo and the manual. `--mode` selects one, and `npm run build` builds all.
 *
 * The demo bundles the real replica, because an animation would prove nothing. Node.js's modules are replaced at build
 * time (`web/demo/platform`), because an abstraction over `Buffer` and hashing would slow every hot path of the
 * product.
 * @example npx vite build -c packages/console/vite.config.mjs --mode demo --watch
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync } from 'node:zlib'
import { embeddedLicenses } from './embedded-licenses.mjs'
import { manualFiles } from './manual-files.mjs'

const here = (path) => fileURLToPath(new URL(path, import.meta.url))

const LICENSES = 'licenses.txt'

const shimPath = (name) => here(`web/demo/platform/${name}.ts`)

/** The Node.js modules that the replica uses in the demo. Each has a browser version in web/demo/platform. */
const PORTED = /^node:(crypto|events|zlib|util|buffer)$/
/** Parts of the replica that the demo's options never select: see web/demo/platform/absent.ts. */
const ADAPTERS =
  /\/(engines\/level|connecting\/websocket|tls(-options)?|encrypted-engine|key-ring|rekey|outbox(\/settings|\/option-table)?|end-all|held-states|excess-sessions|snapshot|session-locks|inspection|secrets|certificate-watch|foreign-logins|subject-calls|aes-gcm|unknown-ids|storage-check|end-log|size-limit|status|unsent-logouts|split-gate|scrub|erasure|reclaimer|sweeper|move-marker|method-signatures|shard-probe|conflicts|range-proofs)\.js$|events\/src\/index\.ts$/
/** Modules that only re-exported, unused code imports. The bundler drops that code. */
const UNUSED = /^(node:|ws$|level$)/

const browserPlatform = {
  name: 'browser-platform',
  enforce: 'pre',
  resolveId(id, importer) {
    if (PORTED.test(id)) return shimPath(id.slice('node:'.length))
    if (id.endsWith('/api/tracing.js')) return shimPath('tracing')
    if (id.endsWith('/errors/invariant.js')) return shimPath('invariant')
    if (id.endsWith('/api/call-mistakes.js')) return shimPath('call-mistakes')
    if (id.endsWith('/api/open-regions.js')) return shimPath('open-regions')
    if (id.endsWith('/save-order.js')) return shimPath('save-order')
    if (ADAPTERS.test(id) && /packages\/(store|replica|net)\//.test(importer)) return shimPath('absent')
    return UNUSED.test(id) ? { id, external: true, moduleSideEffects: false } : null
  },
  /** Only the manual shows the meanings in the tables of errors, limits and options. */
  transform(code, id) {
    if (id.endsWith('/api/limits.ts')) return code.replace(/(limit\(\s*[^,]+,\s*)(['"]).*?\2/g, "$1''")
    // The bundler drops the costly checks only if it sees their condition in place.
    if (code.includes('checksCostlyInvariants())')) return code.replaceAll('checksCostlyInvariants())', 'false)')
    // A meaning begins with a capital letter, and an error message does not.
    if (/option(s|-table)\.ts$/.test(id)) return code.replace(/(,\s*)'[A-Z][a-z]* [^'\n]+'(?=,?\s*\))/g, "$1''")
    return id.endsWith('/errors/errors.ts') ? code.replace(/^( {2}[A-Z_]+: \[\d+), .*\],$/gm, '$1],') : null
  },
  generateBundle(_options, bundle) {
    const missing = Object.values(bundle).flatMap(({ imports = [] }) => imports.filter((id) => UNUSED.test(id)))
    if (missing.length > 0) this.error(`the page uses ${missing.join(', ')}. Add a port to ${shimPath('*')}`)
  },
}

/** Writes compressed copies at build time, because Brotli is too slow to run in a server. */
const compressedCopies = {
  name: 'compressed-copies',
  writeBundle({ dir }, bundle) {
    for (const file of Object.keys(bundle).map((name) => join(dir, name)))
      writeFileSync(`${file}.br`, brotliCompressSync(readFileSync(file)))
  },
}

export default ({ mode: page }) => ({
  root: here(`web/${page}`),
  base: './',
  plugins: page === 'manual' ? [manualFiles(), embeddedLicenses(LICENSES)] : [browserPlatform, compressedCopies],
  resolve: {
    // Sources, so that the pages do not depend on the order in which packages are compiled.
    alias: [
      { find: /^@sojourn\/(\w+)$/, replacement: here('../$1/src/index.ts') },
      { find: /^@sojourn\/(\w+)\/([\w-]+)$/, replacement: here('../$1/src/$2.ts') },
    ],
  },
  build: {
    outDir: here(`dist/pages/${page}`),
    emptyOutDir: true,
    assetsDir: '',
    // The Content-Security-Policy allows no data: URLs.
    assetsInlineLimit: 0,
    // Docsify's theme is minified already, and has a selector that the minifier warns about.
    cssMinify: page !== 'manual',
    // The demo needs the whole replica at once, so splitting it gains nothing. A test limits the compressed size.
    chunkSizeWarningLimit: 600,
    modulePreload: false,
    target: ['chrome123', 'firefox128', 'safari18'],
    license: { fileName: LICENSES },
    reportCompressedSize: false,
    rolldownOptions: { checks: { bundlerTimings: false } },
  },
})
