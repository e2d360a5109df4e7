/** Turns errors of PostgreSQL and its driver into errors that say what to do. */
import { isSojournError, SojournError } from '@sojourn/core/internal'
import { codeOf, LOST_CONNECTION, mayPass } from '../shared/failure.js'

/** The advice for an error, by its code. */
const ADVICE: Readonly<Record<string, string>> = {
  '28P01': 'the password is wrong. Check the location',
  '28000': "the server refuses this user. Check the location, and the server's pg_hba.conf",
  '3D000': 'the database does not exist. Create it with CREATE DATABASE',
  '3F000': 'the schema does not exist. Create it with CREATE SCHEMA',
  '42501': 'the user lacks a right. Grant CREATE and USAGE on the schema, or make the user the owner of the tables',
  '25006': 'the server is read-only. Give the address of the primary',
  '53100': 'the disk of the server is full',
  '53300': 'the server has no free connection. Raise its limit, or give the other processes ?connections=1',
  '57014': 'the statement took too long',
}

/** Errors that a later attempt may not have: the connection was lost, or the server starts, stops or is busy. */
const PASSING = /^(08|57P|53300|40P01|40001|25006)/

export const isPassing = (error: unknown): boolean => {
  // The cause of a missing certificate file has the code of a missing Unix socket.
  if (isSojournError(error, 'INVALID_OPTION')) return false
  if (isSojournError(error)) return mayPass(error) || (error.cause !== undefined && isPassing(error.cause))
  const code = codeOf(error)
  // The driver reports a lost connection without a code.
  return code === ''
    ? error instanceof Error && /^Connection terminated|not queryable|timeout expired/.test(error.message)
    : PASSING.test(code) || LOST_CONNECTION.test(code)
}

/** Poolers have no code for it. */
export const isAtLimit = (error: unknown): boolean =>
  isSojournError(error) && (codeOf(error.cause) === '53300' || /max.?client/i.test(error.message))

/** True if the handshake has failed, or `pg_hba.conf` refuses the connection with or without TLS. */
export const mayNeedOtherTransport = (error: unknown): boolean =>
  codeOf(error) === '28000' || !(isPassing(error) || 'severity' in Object(error))

/** @param name the server, such as `PostgreSQL at db.example.net:5432` */
export const failureOf = (error: unknown, name: string): SojournError => {
  if (isSojournError(error)) return error
  const message = error instanceof Error ? error.message : String(error)
  const advice = ADVICE[codeOf(error)]
  // The driver's error has details that may contain ids.
  const cause = Object.assign(new Error(message), { code: codeOf(error) })
  return new SojournError('STORE_FAILED', `${name}: ${advice ? `${advice} (${message})` : message}`, { cause })
}
