/**
 * Links the sessions of one device. A step-up that copies a session gives it a new handle, so the successor stores the
 * *first handle*: that of the session with which the device logged in. The limit of sessions then counts the two as one,
 * and a logout that has read the earlier session finds the successor (ADR 90).
 *
 * It is an optional part of a record.
 */

import { withParts } from './codec.js'
import { type LiveRecord, withPart } from './record.js'
import { KEY_BYTES, type SessionKey } from './session-id.js'

const FIRST_HANDLE_TAG = 13

/** The handles of a session. One that is no successor has no first handle. */
export interface SessionHandles {
  readonly handle: SessionKey
  readonly firstHandle?: SessionKey | undefined
}

/** Returns the handle that a session shares with all its successors, and so identifies its device. */
export const deviceHandleOf = ({ handle, firstHandle }: SessionHandles): SessionKey => firstHandle ?? handle

/** Counts the devices of a subject, without the one that logs in. `atLimit: 'refuse'` decides by that. */
export const countOtherDevices = (sessions: readonly SessionHandles[], login: SessionHandles): number => {
  const devices = new Set(sessions.map(deviceHandleOf))
  devices.delete(deviceHandleOf(sessions.find(({ handle }) => handle === login.handle) ?? login))
  return devices.size
}

/** Returns the first handle that a record stores, or undefined if its session is no successor. */
export const firstHandleOf = ({ others }: Pick<LiveRecord, 'others'>): SessionKey | undefined => {
  const part = others?.get(FIRST_HANDLE_TAG)
  return part?.length === KEY_BYTES ? part.toHex() : undefined
}

export const withFirstHandle = (record: LiveRecord, firstHandle: SessionKey | undefined): LiveRecord => {
  if (firstHandle === undefined) return record
  const { idle, limit, identity } = record
  const others = withPart(record.others, FIRST_HANDLE_TAG, new Uint8Array(Buffer.from(firstHandle, 'hex')))
  return withParts(record, { idle, limit, identity, others })
}
