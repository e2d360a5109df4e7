/** Finds and updates the places outside the packages that name Sojourn's current version. */
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

/** The text in front of the version: in a tarball's name, and in the tag of an image. */
const PREFIXES = ['sojourn-(?=\\S+\\.tgz)', 'image: sojourn(?:-\\w+)?:', 'newTag: ']
const MENTION = new RegExp(`(${PREFIXES.join('|')})\\d+\\.\\d+\\.\\d+(?:-[a-z]+\\.\\d+)?`, 'g')

/**
 * The files that can name the version.
 * @param {string} root the folder of the repository
 */
export const filesWithVersion = (root) => {
  const examples = readdirSync(join(root, 'examples')).map((name) => `examples/${name}/package.json`)
  const manifests = readdirSync(join(root, 'deploy'), { recursive: true }).filter((path) => path.endsWith('.yaml'))
  const pages = readdirSync(join(root, 'docs'), { recursive: true }).filter((path) => /^(?!adr\b).*\.md$/.test(path))
  return [
    'README.md',
    'examples/README.md',
    '.github/workflows/push.yml',
    ...pages.map((path) => `docs/${path}`),
    ...examples.filter((path) => existsSync(join(root, path))),
    ...manifests.map((path) => `deploy/${path}`),
  ].map((path) => join(root, path))
}

/**
 * The text with a new version in each mention. Prose about an earlier version stays as it is.
 * @param {string} text
 * @param {string} version
 */
export const withVersion = (text, version) => text.replace(MENTION, (_, prefix) => `${prefix}${version}`)
