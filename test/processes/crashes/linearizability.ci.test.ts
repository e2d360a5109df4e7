/** The linearizability check of the nemesis, with Porcupine: it accepts exactly the histories that SPEC.md allows. */
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { run } from '#support/processes/program.js'
import { EVERYTHING } from '#support/runs.js'
import { hasService } from '#support/services/services.js'
import { ROOT } from '#support/sources.js'
import type { History, Recorded } from '../../nemesis/src/processes/contenders.js'
import { Porcupine } from '../../nemesis/src/processes/porcupine.js'
import type { Kind, Outcome } from '../../nemesis/src/processes/timed-calls.js'

const isChecked = await hasService('porcupine')

let directory: string
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'sojourn-porcupine-'))
  vi.stubEnv('TMPDIR', directory)
})
afterEach(async () => {
  vi.unstubAllEnvs()
  await rm(directory, { recursive: true, force: true })
})

/** Builds a call. A write uses its start time as its value. `shown` is `n` and `v` of the result, or its `ok`. */
const call = (
  kind: Kind,
  [calledAt, returnedAt]: [number, number],
  shown: [number, number] | boolean,
  more?: Partial<Outcome>,
): Recorded => ({
  ...{ kind, value: calledAt, process: calledAt % 2, calledAt, returnedAt, ok: shown !== false, ...more },
  ...(typeof shown === 'object' && { shown: { n: shown[0], v: shown[1] } }),
})
const open = (kind: Kind, calledAt: number): Recorded => ({ kind, value: calledAt, process: 2, calledAt, isOpen: true })

const CREATED = call('create', [0, 1], [0, 0])
const REPEATED = { isRepeated: true }

const judged = async (history: History, timeoutMs?: number): Promise<readonly string[]> => {
  const porcupine = await Porcupine.find()
  await porcupine.judge([[CREATED, ...history]], timeoutMs)
  return porcupine.broken
}

const ALLOWED: { readonly [name: string]: History } = {
  'reading the old state during a write': [call('patch', [2, 9], [0, 2]), call('get', [3, 4], [0, 0])],
  'an unanswered write that is never applied': [open('increment', 2), call('get', [3, 4], [0, 0])],
  'an unanswered write that is applied late': [
    open('patch', 2),
    call('get', [3, 4], [0, 0]),
    call('get', [5, 6], [0, 2]),
  ],
  'an unanswered end': [open('end', 2), call('get', [3, 4], false)],
  'the later count in a repeated increment': [
    call('increment', [2, 9], [2, 0], REPEATED),
    call('increment', [3, 4], [2, 0]),
  ],
  'false from an end that has ended the session': [call('end', [2, 3], false), call('get', [4, 5], false)],
}

const FORBIDDEN: { readonly [name: string]: History } = {
  'a stale read': [call('patch', [2, 3], [0, 2]), call('get', [4, 5], [0, 0])],
  'a read that goes back during a write': [
    call('replace', [2, 9], [0, 2]),
    call('get', [3, 4], [0, 2]),
    call('touch', [5, 6], [0, 0]),
  ],
  'missing a live session': [call('get', [2, 3], false)],
  'a session after its end': [call('end', [2, 3], false), call('isLive', [4, 5], true)],
  'two ends that answer true': [call('end', [2, 5], true), call('end', [3, 4], true)],
  'a second creation': [call('create', [2, 3], [0, 2])],
  'an update over a change that it has not seen': [
    call('update', [2, 9], [0, 2], { saw: { n: 0, v: 0 } }),
    call('update', [3, 8], [0, 3], { saw: { n: 0, v: 0 } }),
  ],
  'a value that nobody has written': [call('get', [2, 3], [0, 7])],
  'an unanswered write that is applied twice': [open('increment', 2), call('get', [3, 4], [2, 0])],
  'an unanswered write that is undone': [open('patch', 2), call('get', [3, 4], [0, 2]), call('get', [5, 6], [0, 0])],
  'the same count in two increments that were not repeated': [
    call('increment', [2, 9], [2, 0]),
    call('increment', [3, 4], [2, 0]),
  ],
  'a repeated write that answers with the state before it': [call('increment', [2, 3], [0, 0], REPEATED)],
  'a repeated write that is applied twice': [call('increment', [2, 3], [2, 0], REPEATED)],
}

describe.runIf(isChecked)('the linearizability model of a session', () => {
  it.each(Object.keys(ALLOWED))(
    '[LIN-1] [LIN-2] [LIN-3] the linearizability check accepts a valid history: %s',
    async (name) => {
      expect(await judged(ALLOWED[name]!)).toEqual([])
    },
  )

  it.each(Object.keys(FORBIDDEN))(
    '[LIN-1] [LIN-2] [LIN-3] the linearizability check rejects an invalid history: %s',
    async (name) => {
      expect(await judged(FORBIDDEN[name]!)).toEqual([expect.stringMatching(/^not linearizable: /)])
    },
  )

  it('[NEM-5] the linearizability check names the call that does not fit, and saves the history', async () => {
    const [verdict] = await judged(FORBIDDEN['a stale read']!)
    const [text, saved] = verdict!.split('. See ')
    expect(text).toBe('not linearizable: get = {n: 0, v: 0} in process 0 does not fit after {n: 0, v: 2}')
    expect((await readdir(saved!)).sort()).toEqual(['history.html', 'history.json'])
  })

  it('[NEM-5] the linearizability check treats its own timeout as a failure', async () => {
    const writes = Array.from({ length: 60 }, (_, at) => open('patch', 2 + at))
    expect(await judged([...writes, call('get', [98, 99], [1, 0])], 50)).toEqual([
      expect.stringMatching(/^undecided: /),
    ])
  })

  it('[NEM-5] the linearizability check fails if no two processes have used a session at the same time', async () => {
    const porcupine = await Porcupine.find()
    await porcupine.judge([[CREATED]])
    expect(porcupine.findings).toEqual(['no two processes have used a session at the same time'])
  })
})

const nemesis = (...args: string[]) =>
  run(process.execPath, [join(ROOT, 'test/nemesis/dist/main.js'), 'processes', ...args])

describe.runIf(isChecked)('real processes', () => {
  it('[LIN-1] [LIN-2] [LIN-3] the calls of real processes are linearizable while some of the processes are killed', async () => {
    const { code, stdout } = await nemesis('--rounds', '2', '--faults', 'kill', '--shards', '2')
    expect(stdout).toMatch(/Porcupine checked \d{4,} calls/)
    expect(code, stdout).toBe(0)
  })

  if (EVERYTHING)
    it.each([
      ['mark-after-the-answer', /BROKEN: not linearizable: get = /],
      ['write-over-an-unseen-change', /BROKEN: not linearizable: update/],
    ])('[NEM-5] the calls of real processes are not linearizable with the seeded bug %s', async (bug, verdict) => {
      const attempt = () => nemesis('--rounds', '0', '--bug', bug)
      let result = await attempt()
      // The bug needs a race on one of the sessions that Porcupine checks, which is rarer on a busy machine.
      for (let more = 4; more > 0 && !verdict.test(result.stdout); more--) result = await attempt()
      expect(result.stdout).toMatch(verdict)
      expect(result.code).toBe(1)
    })
})

describe('without Go', () => {
  it('[CI-1] without Go, the nemesis reports that it skipped the linearizability check', async () => {
    // A shell function that hides Go, wherever it is installed.
    vi.stubEnv('BASH_FUNC_command%%', '() { [[ $2 != go ]] && builtin command "$@"; }')
    for (const name of ['CI', 'INSTALL']) vi.stubEnv(name, '')
    vi.stubEnv('SERVICES_CACHE', directory)
    const porcupine = await Porcupine.find()
    expect(porcupine.isSkipped).toBe(true)
    expect(porcupine.summary).toMatch(/^SKIPPED: the check of linearizability, because porcupine: go is missing/)
  })
})
