/**
 * Completes the licences of a page. Vite lists the packages whose files it bundles, but Docsify's files are bundles
 * themselves. Their source maps name the libraries in them.
 */
import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

const PACKAGE_NAME = /.*node_modules\/((?:@[^/]+\/)?[^/]+)/

const read = (...path) => readFileSync(join(...path), 'utf8')

/** Returns the folders of the packages whose code is in a bundled file. */
const packagesIn = (file) => {
  if (!PACKAGE_NAME.test(file) || !existsSync(`${file}.map`)) return []
  const names = JSON.parse(read(`${file}.map`)).sources.flatMap((source) => PACKAGE_NAME.exec(source)?.[1] ?? [])
  return names.map((name) => {
    const candidates = createRequire(file).resolve.paths(name)
    const folder = candidates.map((modules) => join(modules, name)).find(existsSync)
    if (!folder) throw new Error(`${file} contains ${name}. Install it, so that its licence can be included`)
    return folder
  })
}

/** The Vite plugin that appends the missing licences and notices to the file that Vite has written. */
export const embeddedLicenses = (fileName) => ({
  name: 'embedded-licenses',
  writeBundle({ dir }) {
    const listed = read(dir, fileName)
    for (const folder of new Set([...this.getModuleIds()].flatMap(packagesIn).sort())) {
      // The embedded version is unknown, and can differ from the installed one.
      const { name, license } = JSON.parse(read(folder, 'package.json'))
      if (listed.includes(`\n## ${name} `)) continue
      const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file))
      const texts = files.map((file) => read(folder, file).trim())
      appendFileSync(join(dir, fileName), `\n## ${name} (${license})\n\n${texts.join('\n\n')}\n`)
    }
  },
})
