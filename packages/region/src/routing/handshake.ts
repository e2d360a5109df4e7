/** The messages of the handshake between two processes of a region, and their forms in earlier versions. */
import { isSojournError } from '@sojourn/core/internal'
import type { Taint } from '../shards/ranking.js'

/** The taint of a process, by its own account. */
export interface TaintNotice {
  /** The taint. All versions send it under this name. */
  readonly handicap?: Taint | undefined
  /** Counts the changes of the taint, because a handshake can overtake an earlier answer. */
  readonly revision: number
}

/** The actions that a handshake can ask of its receiver. Earlier versions ignore them. */
export interface HandshakeHints {
  /** Read the roster now, because a shard is free for you. */
  readonly hasFreeShard?: boolean
  /** Send a handshake back to the sender, which suspects that it cannot be called. */
  readonly wantsCall?: boolean
}

/** A request that asks another process whether its roster lists the sender. */
export interface HandshakeRequest extends HandshakeHints {
  /** The id of the sender. The name asks: does your roster list this id? */
  readonly lists: string
  /**
   * Asks for a full {@link HandshakeAnswer}. Earlier versions omit it, and answer only whether they list the sender.
   */
  readonly greets?: boolean
  readonly notice?: TaintNotice
  /** Stands in for `notice` in earlier versions. */
  readonly isDraining?: boolean
}

/** The view that the answering process has of itself and of the sender. Earlier versions omit the optional fields. */
export interface HandshakeAnswer {
  readonly id: string
  /** True if its roster lists the sender. */
  readonly isListed: boolean
  /** True if it has reached the sender. */
  readonly reaches: boolean
  /** For how long its calls to the sender have failed. Undefined if they work. */
  readonly failingMs?: number | undefined
  /** The error of its last connection to the sender, while those calls fail. */
  readonly failure?: string | undefined
  /** Stands in for `failingMs` in earlier versions: true if that exceeds `CUT_OFF_LEASES`. */
  readonly isCutOff?: boolean
  readonly notice?: TaintNotice
  /** Stands in for `notice` in earlier versions: true if it may be given shards. */
  readonly isReady: boolean
  /** The length of its recent stalls (`shards/stalls.ts`). */
  readonly stalledMs?: number
  /** Its wall clock, milliseconds since the epoch. */
  readonly time?: number
  /** Set by {@link answerIn} if the process has refused the sender's secret. */
  readonly isRefusal?: boolean
}

/** Interprets the reply to a handshake, or its error. Returns undefined if the process was not reached. */
export const answerIn = (id: string, reply: unknown): HandshakeAnswer | undefined => {
  const ofEarlierVersion = (isListed: boolean) => ({ id, isListed, reaches: true, isReady: true })
  if (typeof reply === 'boolean') return ofEarlierVersion(reply)
  // Check the id, because another process may listen at that address by now.
  if (!(reply instanceof Error)) return Object(reply).id === id ? (reply as HandshakeAnswer) : undefined
  if (!isSojournError(reply) || /^(CONNECTION_LOST|LINK_)/.test(reply.code)) return undefined
  // The process has another secret. Let our calls through: it refuses them with an error that names the cause.
  if (reply.code === 'TOKEN_REFUSED') return { id, isListed: true, reaches: false, isReady: false, isRefusal: true }
  // Versions without this request answer with an error.
  return ofEarlierVersion(true)
}

/** Returns the reason why the connection of a handshake has failed, if its reply is an error. */
export const failureIn = (reply: unknown): string | undefined => {
  if (!(reply instanceof Error)) return undefined
  return typeof reply.cause === 'string' ? reply.cause : reply.message
}

/** Ends a message about an unreachable process with the connection's error, and with advice that fits it. */
export const explainFailure = (failure: string | undefined, networkAdvice: string): string => {
  if (!failure) return networkAdvice
  const isTls = /certificate|\b(TLS|SSL)\b/.test(failure)
  const advice = isTls ? 'Give all processes the same valid certificate in the option tls' : networkAdvice
  return `The connection failed (${failure}). ${advice}`
}
