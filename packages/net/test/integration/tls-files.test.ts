/** Certificate files that Node.js accepts, although no handshake can succeed with them. */
import { generateKeyPairSync } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { TlsFiles } from '@sojourn/net'
import { describe, expect, it } from 'vitest'
import { CertificateDirectory, type TlsPaths } from '#support/regions/certificates.js'

const otherKey = () => generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
const indent = (pem: string) => pem.replace(/^/gm, '  ')
const edit = (path: string, change: (pem: string) => string) => writeFileSync(path, change(readFileSync(path, 'utf8')))
const load = (paths: TlsPaths) => new TlsFiles('tls', { ...paths, requireClientCertificate: true })

describe.each([
  ['a key of another type', 'keyFile', otherKey],
  ['an indented authority', 'caFile', indent],
  ['a truncated authority', 'caFile', (pem: string) => pem.slice(0, 200)],
  ['a key in place of the authority', 'caFile', otherKey],
] as const)('%s', (_, file, spoil) => {
  it('is refused at a reload, which keeps the previous files', async () => {
    await using directory = await CertificateDirectory.open()
    const paths = await directory.issue('eu')
    const files = load(paths)
    const { credentials } = files
    edit(paths[file], spoil)
    expect(() => files.reload()).toThrow(`tls.${file}: `)
    expect(files.credentials).toBe(credentials)
    expect(files.warning).toBeUndefined()
  })

  it('is only a warning at the start, until the file is corrected', async () => {
    await using directory = await CertificateDirectory.open()
    const paths = await directory.issue('eu')
    const original = readFileSync(paths[file])
    edit(paths[file], spoil)
    const files = load(paths)
    expect(files.warning).toContain(`tls.${file}: `)
    writeFileSync(paths[file], original)
    expect(files.reload()).toBe(true)
    expect(files.warning).toBeUndefined()
  })
})

it('a flaw from the start blocks no renewal, and excuses no other flaw', async () => {
  await using directory = await CertificateDirectory.open()
  const paths = await directory.issue('eu')
  edit(paths.caFile, indent)
  const files = load(paths)
  await directory.issue('eu')
  expect(files.reload()).toBe(true)
  edit(paths.keyFile, otherKey)
  expect(() => files.reload()).toThrow('tls.keyFile: ')
})

it('a bundle of authorities may have comments, and a disabled certificate', async () => {
  await using directory = await CertificateDirectory.open()
  const paths = await directory.issue('eu')
  const files = load(paths)
  edit(paths.caFile, (pem) => `${pem.replace(/^/gm, '# ')}\nThe current one:\n${pem}`)
  expect(files.reload()).toBe(true)
})

it.each([
  ['truncated', (first: string, second: string) => first + second.slice(0, 200)],
  ['indented', (first: string, second: string) => first + indent(second)],
  ['joined without a line break', (first: string, second: string) => first + first.trim() + second],
])('a bundle whose end is %s is refused only if that loses an authority', async (_, join) => {
  await using directory = await CertificateDirectory.open()
  const paths = await directory.issue('eu')
  const files = load(paths)
  const read = (path: string) => `${readFileSync(path, 'utf8').trim()}\n`
  const [current, other] = [read(paths.caFile), read(paths.certFile)]
  writeFileSync(paths.caFile, join(other, current))
  expect(() => files.reload()).toThrow('tls.caFile: ')
  for (const usable of [join(current, other), `${current.replace(/^/gm, '# ')}\n${other}`]) {
    writeFileSync(paths.caFile, usable)
    expect(files.reload()).toBe(true)
  }
})
