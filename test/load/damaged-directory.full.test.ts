/**
 * Damages one file of a real directory, starts its region, and checks that no loss is silent, and that with peers, a
 * damaged disk is no worse than an empty one. CI takes a sample of the combinations, and `npm run test:all` takes each.
 */
import { cpSync, existsSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import * as fc from 'fast-check'
import { expect, inject, it, onTestFinished } from 'vitest'
import type { Found, MemberProcess, Refused } from '#support/processes/region-member.js'
import { EVERYTHING, runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import {
  DAMAGES,
  drawFile,
  FILES,
  openPeer,
  type Sessions,
  startRegion,
  untilReady,
  writeHistory,
} from '#support/stores/damaged-directory.js'
import { ringOf } from '#support/stores/encrypted.js'

interface Situation {
  readonly file: keyof typeof FILES
  readonly damage: keyof typeof DAMAGES
  readonly stop: 'close' | 'kill'
  readonly hasPeer: boolean
  readonly isEncrypted?: boolean
}

const keysOf = <T extends object>(table: T) => Object.keys(table) as (keyof T)[]

const COMBINATIONS: Situation[] = keysOf(FILES).flatMap((file) =>
  keysOf(DAMAGES).flatMap((damage) =>
    (['close', 'kill'] as const).flatMap((stop) => [true, false].map((hasPeer) => ({ file, damage, stop, hasPeer }))),
  ),
)

/** Each of these needs a different mechanism, so every sample has them. */
const ALWAYS: Situation[] = [
  { file: 'table', damage: 'deleted', stop: 'close', hasPeer: true },
  { file: 'table', damage: 'truncated', stop: 'kill', hasPeer: true },
  { file: 'table', damage: 'truncated', stop: 'close', hasPeer: false },
  { file: 'log', damage: 'changed', stop: 'kill', hasPeer: true },
  { file: 'log', damage: 'changed', stop: 'kill', hasPeer: false },
  { file: 'manifest', damage: 'truncated', stop: 'close', hasPeer: false },
]

const ENCRYPTED = COMBINATIONS.filter(({ file, hasPeer }) => hasPeer && (file === 'table' || file === 'log')).map(
  (situation) => ({ ...situation, isEncrypted: true }),
)

const situations = EVERYTHING
  ? [...COMBINATIONS, ...ENCRYPTED]
  : [...ALWAYS, ...(await fc.sample(fc.constantFrom(...COMBINATIONS), { numRuns: 6 }))]
const repeated = situations.flatMap((situation) => Array.from({ length: runs(1) }, () => situation))
const seeds = await fc.sample(fc.noBias(fc.nat()), { numRuns: repeated.length })
const cases = seeds.map((seed, index) => ({ ...repeated[index]!, seed }))

const encryption = ringOf('a')
const optionsOf = ({ isEncrypted }: Situation) => (isEncrypted ? { encryption } : {})
const histories = new Map<string, Promise<Sessions>>()

/** Returns a new copy of the directories. Each history is written once. */
const copyHistory = async (situation: Situation) => {
  const original = join(inject('scratch'), `history-${situation.stop}-${situation.isEncrypted}`)
  if (!histories.has(original)) histories.set(original, writeHistory(original, situation.stop, optionsOf(situation)))
  const sessions = await histories.get(original)!
  const root = mkdtempSync(join(inject('scratch'), 'damaged-'))
  onTestFinished(() => rmSync(root, { recursive: true }))
  cpSync(original, root, { recursive: true, filter: (path) => !statSync(path).isSocket() })
  return { root, sessions }
}

/** The warning about a single record does not name the code. */
const REPORT = /STORE_CORRUPT|the stored record \w+ cannot be read/

/** Reads every session, and counts the wrong answers and the failures. */
const readAll = async (region: MemberProcess, sessions: Sessions) => {
  const failures = new Set<string>()
  let wrong = 0
  for (const [id, n] of sessions)
    await region.call<Found | undefined>('get', id).then(
      (found) => (wrong += Number(found?.data.n !== n)),
      (error: Refused) => (error.code === 'STORE_CORRUPT' ? failures.add(error.code) : Promise.reject(error)),
    )
  const reports = (await region.call<string[]>('warnings')).filter((text) => REPORT.test(text))
  return { wrong, failed: failures.size, reports }
}

const isInsideTable = ({ file, damage }: Situation) => file === 'table' && damage === 'changed'

/** Returns the pattern of the error with which a region may refuse to serve, if there is one. */
const allowedRefusal = (situation: Situation, path: string): RegExp | string | undefined => {
  const { file, damage, hasPeer } = situation
  if (isInsideTable(situation)) return /^(STORE_CORRUPT|STORE_FAILED|ENDED)/
  if (file === 'table' && damage !== 'deleted' && !hasPeer) return `${path} is truncated`
  return file === 'shards' && damage !== 'deleted' ? `${path} does not contain` : undefined
}

it.each(cases)('damage is never silent, and a peer heals it: %j', async (situation) => {
  const { file, damage, stop, hasPeer, seed } = situation
  const { root, sessions } = await copyHistory(situation)
  const random = seeded(seed)
  const path = drawFile(join(root, 'eu'), file, random)
  DAMAGES[damage](path, random)

  await using peer = hasPeer ? await openPeer(root) : undefined
  const serve = async () => {
    const region = await startRegion(root, peer?.address?.port, optionsOf(situation))
    onTestFinished(region.close)
    await untilReady(region)
    // A ready region has all sessions. Only a record that turns out to be unreadable later needs the peer.
    if (!isInsideTable(situation)) await peer?.close()
    return readAll(region, sessions)
  }
  const outcome = await serve().catch(({ code, message }: Refused) => `${code}: ${message}`)

  if (file === 'table' && (damage === 'truncated' || damage === 'emptied'))
    expect(existsSync(hasPeer ? join(path, '../lost', basename(path)) : path), 'the file is kept').toBe(true)
  if (typeof outcome === 'string') return expect(outcome).toMatch(allowedRefusal(situation, path) ?? 'no refusal')
  const holdsData = file === 'table' || (stop === 'kill' && (file === 'log' || file === 'journal'))
  if (hasPeer || !holdsData) expect(outcome).toMatchObject({ wrong: 0, failed: 0 })
  // LevelDB takes a manifest that has lost only its last compaction for one whose tables are missing.
  const mayBlameTable = file === 'manifest' && (damage === 'truncated' || damage === 'changed')
  if (!holdsData && !mayBlameTable) expect(outcome.reports).toEqual([])
  // A journal that has lost its end looks exactly like one after a power cut.
  const isLikePowerCut = file === 'journal' && (damage !== 'changed' || outcome.wrong === 1)
  const hasLostRows = file === 'table' && damage !== 'changed'
  if (hasLostRows || (outcome.wrong + outcome.failed > 0 && !isLikePowerCut)) expect(outcome.reports).not.toEqual([])
})
