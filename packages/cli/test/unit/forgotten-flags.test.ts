/** The advice for a value that was given without its flag. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'

it.each([
  ['status ./data/eu', '--location'],
  ['status postgres://app:password@localhost:0/shop', '--location'],
  ['status http://localhost:0', '--admin'],
  ['sessions ada', '--subject'],
  ['sessions ./data/eu', '--location'],
  ['archive find ada', '--subject'],
  ['backup eu.backup eu-data', '--location'],
  ['serve eu.yaml', '--config'],
  ['settings surplus', undefined],
])('sojourn %s suggests %s, and does not repeat the value', async (line, flag) => {
  const words = line.split(' ')
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  await expect(commandHere(words)).rejects.toThrow('too many arguments')
  const stderr = write.mock.calls.join('')
  expect(/Did you mean (\S+)/.exec(stderr)?.[1]).toBe(flag)
  expect(stderr).not.toContain(words.at(-1))
})
