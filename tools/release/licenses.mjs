/** The licence notices of libraries whose code the package's bundles include. */
import { readFileSync } from 'node:fs'

const LICENSE_FILES = { jose: 'LICENSE.md', '@noble/hashes': 'LICENSE' }

const noticeOf = ([name, file]) =>
  `/*! Includes ${name}.\n${readFileSync(new URL(`../../node_modules/${name}/${file}`, import.meta.url), 'utf8')}*/`

/**
 * Returns the comment at the top of a chunk.
 * @param {{ moduleIds: readonly string[] }} chunk
 */
export const licenseBanner = ({ moduleIds }) =>
  Object.entries(LICENSE_FILES)
    .filter(([name]) => moduleIds.some((id) => id.replaceAll('\\', '/').includes(`/node_modules/${name}/`)))
    .map(noticeOf)
    .join('\n')
