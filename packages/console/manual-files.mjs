/**
 * Gathers the files that Docsify shows as the manual's site: the README, docs/ and a few files that they link to.
 * The site has one folder, so this also changes the links between them.
 *
 * Docsify renders the pages in the browser, so the build only copies them. Every clone and image builds this site, and
 * a generator such as VitePress would add 100 MB to each install.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

/** The table of all pages. */
const INDEX = 'docs/README.md'
/** The site shows every folder of docs/ but this one, whose records are for contributors. */
const DECISIONS = 'docs/adr'
/** The search ranks the pages of this folder and the appendices below those for users. */
const INTERNALS = 'docs/internals'
/** The files outside those folders that the site shows, with their names there. The Dockerfile must copy them. */
const APPENDICES = {
  [INDEX]: 'contents.md',
  'ARCHITECTURE.md': 'architecture.md',
  'SPEC.md': 'specification.md',
  'CHANGELOG.md': 'changelog.md',
  'bench/README.md': 'benchmarks.md',
  'docker-compose.yml': 'docker-compose.md',
  'docker-compose.scale.yml': 'docker-compose-scale.md',
  'deploy/observability/alerts.yml': 'alerts.md',
}

/** Dark screenshots and those of phones are left out, because they would add half a megabyte to the package. */
const INCLUDED = /(\.md|\.svg|-light\.webp)$/
const LINK = /\[([^[\]]+)\]\((?!https?:)([^)#\s]*)#?([^)\s]*)\)/g

const read = (path) => readFileSync(join(ROOT, path))

const listFolders = () =>
  readdirSync(join(ROOT, 'docs'), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => `docs/${name}`)
    .filter((folder) => folder !== DECISIONS)

const listFiles = () => [
  'README.md',
  ...Object.keys(APPENDICES),
  ...listFolders()
    .flatMap((folder) => readdirSync(join(ROOT, folder)).map((name) => `${folder}/${name}`))
    .filter((path) => INCLUDED.test(path)),
]

/** `docs/guide/expiry.md` becomes `expiry.md`, so two pages must not have the same name. */
const siteNameOf = (path) => APPENDICES[path] ?? posix.basename(path)

const routeOf = (path) => `/${siteNameOf(path).replace(/(README)?\.md$/, '')}`

const isPage = (path) => siteNameOf(path).endsWith('.md')

/** A YAML file becomes a page with one block of code. */
const markdownOf = (path) => (path.endsWith('.md') ? `${read(path)}` : `# ${path}\n\n\`\`\`yaml\n${read(path)}\`\`\`\n`)

/** The repository has no public address, so a link to a file outside the site becomes text that names its path. */
const mentionOf = (text, path) => (path.endsWith(text.replaceAll('`', '')) ? `\`${path}\`` : `${text} (\`${path}\`)`)

/** Adapts the Markdown of the page at `path`. A comment that begins with `on the site:` has text for the site alone. */
const forSite = (markdown, path, files) => {
  const resolve = (file) => (file ? posix.join(posix.dirname(path), file) : path)
  return markdown
    .replace(/^<!--(?: on the site: (.*) |.*)-->$/gm, '$1')
    .replace(/^```console$/gm, '```shell-session')
    .replace(/^.* src(?:set)?="([^"]+)".*\n/gm, (line, file) =>
      files.includes(resolve(file)) ? line.replace(file, siteNameOf(resolve(file))) : '',
    )
    .replace(LINK, (_, text, file, anchor) => {
      const target = resolve(file)
      if (!files.includes(target)) return mentionOf(text, target)
      if (!isPage(target)) return `[${text}](${siteNameOf(target)})`
      // Docsify puts an underscore before an anchor that begins with a digit.
      const query = anchor && `?id=${anchor.replace(/^\d/, '_$&')}`
      // HTML, because the search would find and show the address of a Markdown link.
      return `<a href="#${routeOf(target)}${query}">${text}</a>`
    })
}

/** The sidebar has a group for each row of the index's table. */
const sidebarOf = (files) => {
  const groups = [...markdownOf(INDEX).matchAll(/^\| (.+?) \| (.+) \|$/gm)].flatMap(([, topic, cell]) => {
    const entries = [...cell.matchAll(LINK)].flatMap(([, text, file]) => {
      const path = posix.join(posix.dirname(INDEX), file)
      return files.includes(path) ? `  - [${text}](${routeOf(path)})` : []
    })
    return entries.length === 0 ? [] : [`- **${topic}**`, ...entries]
  })
  return groups.join('\n')
}

/** The files on which the site depends. A folder changes when a page is added. */
export const manualSources = () => [
  fileURLToPath(import.meta.url),
  ...['docs', ...listFolders(), ...listFiles()].map((path) => join(ROOT, path)),
]

/** The Vite plugin that adds these files to the site's bundle. */
export const manualFiles = () => {
  const files = listFiles()
  const pages = files.filter(isPage)
  const rankOf = (path) => (path in APPENDICES || path.startsWith(INTERNALS) ? 'background' : 'main')
  const { main, background } = Object.groupBy(pages, rankOf)
  return {
    name: 'manual-files',
    config: () => ({ define: { ROUTES: { main: main.map(routeOf), background: background.map(routeOf) } } }),
    generateBundle() {
      this.emitFile({ type: 'asset', fileName: '_sidebar.md', source: sidebarOf(files) })
      for (const path of files) {
        const source = pages.includes(path) ? forSite(markdownOf(path), path, files) : read(path)
        this.emitFile({ type: 'asset', fileName: siteNameOf(path), source })
      }
    },
  }
}
