/** Updates CHANGELOG.md for a release. */

const HEADING = '## Unreleased\n'

/**
 * The changelog after a release: the section "Unreleased" is empty, and its notes are under the new version.
 * @param {string} changelog
 * @param {string} version
 * @throws if that section is missing or empty
 */
export const released = (changelog, version) => {
  const [, rest] = changelog.split(HEADING)
  if (rest === undefined) throw new Error('CHANGELOG.md has no heading "## Unreleased"')
  if (/^\s*(## |$)/.test(rest))
    throw new Error('The section "Unreleased" of CHANGELOG.md is empty, so there is nothing to release')
  return changelog.replace(HEADING, `${HEADING}\n## ${version}\n`)
}
