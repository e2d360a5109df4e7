/** The ways in which a peer can be half there, for the worlds of `world.ts`. */
import type { Connection, ErrorCode } from '@sojourn/core/internal'
import type { RegionOptions } from '@sojourn/region'
import { REFUSAL_CODES } from '@sojourn/replica'
import { decodeMessage } from '@sojourn/wire'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const PACKET_BYTES = 1_400

/** Returns the function through which one connection of the peer sends. */
type Sender = (connection: Connection) => (frame: Uint8Array) => void

export interface Ailment {
  /** The peer restarts with these options, and with this error of its clock. */
  readonly restart?: { readonly options?: Partial<RegionOptions>; readonly clockErrorMs?: number }
  /** The wall clock of the running peer moves by this much: at once, or so slowly that the peer does not notice. */
  readonly jumpMs?: number
  readonly driftMs?: number
  readonly sender?: Sender
  /** True if the region would rightly blame itself if several peers had this ailment. */
  readonly isEvidence?: boolean
}

/** Returns undefined for the frame that names a link's shard. */
const typeOf = (frame: Uint8Array): string | undefined => {
  try {
    return decodeMessage(frame, frame.length).type
  } catch {
    return undefined
  }
}

/** Closes each connection with a code, in place of its first frame of these types. */
const refusing = (code: ErrorCode, types: readonly unknown[]): Ailment => ({
  isEvidence: code === 'LINK_REGION',
  sender: (connection) => (frame) =>
    types.includes(typeOf(frame)) ? connection.close(`${code}: the peer is sick`) : connection.send(frame),
})

/** Delivers nothing from the first such frame on, as TCP does after a packet that never arrives. */
const blockedBy =
  (isLost: (frame: Uint8Array) => boolean): Sender =>
  (connection) => {
    let isBlocked = false
    return (frame) => {
      isBlocked ||= isLost(frame)
      if (!isBlocked) connection.send(frame)
    }
  }

const CODES: readonly ErrorCode[] = [...REFUSAL_CODES, 'OVERLOADED', 'LINK_OVERLOADED', 'STORE_FAILED']
const OTHER_SECRET = 'another secret for worlds only'

/** The ailments by their names, in groups that are equally likely. */
export const AILMENTS: readonly { readonly [name: string]: Ailment }[] = [
  Object.fromEntries(
    CODES.flatMap((code) => [
      [`refuses with ${code}`, refusing(code, ['greet', 'prove'])],
      [`links, and closes with ${code}`, refusing(code, ['segment', 'heartbeat'])],
    ]),
  ),
  {
    'has another secret': { restart: { options: { secret: OTHER_SECRET } } },
    'has another subject key': { restart: { options: { subjectKey: OTHER_SECRET } } },
    'does not know the region': { restart: { options: { peers: { sa: null } } }, isEvidence: true },
  },
  {
    'loses large packets': { sender: blockedBy(({ length }) => length > PACKET_BYTES) },
    'hangs in the handshake': { sender: blockedBy((frame) => typeOf(frame) === 'hello') },
    'answers, but sends no commits': {
      sender: (connection) => (frame) => ['segment', 'part'].includes(typeOf(frame)!) || connection.send(frame),
    },
  },
  Object.fromEntries(
    [1, -1].flatMap((sign): [string, Ailment][] => [
      [`drifts by ${7 * sign} s`, { driftMs: 7_000 * sign, isEvidence: true }],
      [`jumps by ${sign} h`, { jumpMs: HOUR_MS * sign, isEvidence: true }],
      [`starts ${3 * sign} days off`, { restart: { clockErrorMs: 3 * DAY_MS * sign }, isEvidence: true }],
    ]),
  ),
]
