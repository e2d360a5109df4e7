/** A release updates the version in the install commands, the examples and the Kubernetes manifests. */
import { readFileSync } from 'node:fs'
import { join, relative, sep } from 'node:path'
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'
import { filesWithVersion, withVersion } from '../../../tools/release/version-mentions.mjs'

const read = (file: string): string => readFileSync(file, 'utf8')

describe('[RELEASE-1] version numbers at a release', () => {
  it.each([
    ['npm install ../sojourn-0.1.0.tgz express', 'npm install ../sojourn-0.2.0.tgz express'],
    ['"sojourn": "file:../sojourn-0.1.0.tgz",', '"sojourn": "file:../sojourn-0.2.0.tgz",'],
    ['image: sojourn-shop:0.2.0-next.1', 'image: sojourn-shop:0.2.0'],
    ['image: sojourn-app:0.1.0', 'image: sojourn-app:0.2.0'],
    ['- { name: sojourn, newTag: 0.1.0 }', '- { name: sojourn, newTag: 0.2.0 }'],
    ['# converts a store of version 0.1.0', '# converts a store of version 0.1.0'],
    ['image: nginx:1.29.0', 'image: nginx:1.29.0'],
  ])('a release updates mentions of the current version only: %s becomes %s', (before, after) => {
    expect(withVersion(before, '0.2.0')).toBe(after)
  })

  it.each([
    ['0.9.0', '0.10.0'],
    ['0.10.0', '0.10.1'],
    ['0.10.12', '1.0.0'],
  ])('a release updates %s to %s, whatever their numbers of digits', (before, after) => {
    const mentions = (version: string) => `sojourn-${version}.tgz, image: sojourn:${version}, newTag: ${version}`
    expect(withVersion(mentions(before), after)).toBe(mentions(after))
  })

  it('a release updates the image tags of both Kubernetes set-ups', () => {
    const changed = filesWithVersion(ROOT).filter((file) => withVersion(read(file), '99.0.0') !== read(file))
    expect(changed.map((file) => relative(ROOT, file).replaceAll(sep, '/'))).toEqual(
      expect.arrayContaining(['deploy/kubernetes/statefulset.yaml', 'deploy/kubernetes-database/kustomization.yaml']),
    )
  })

  it('a release leaves no mention of another version in the repository', () => {
    const { version } = JSON.parse(read(join(ROOT, 'package.json')))
    expect(filesWithVersion(ROOT).filter((file) => withVersion(read(file), version) !== read(file))).toEqual([])
  })
})
