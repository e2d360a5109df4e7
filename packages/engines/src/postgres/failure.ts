/** Classifies errors of PostgreSQL and its driver, and converts them to errors that tell the operator what to do. */
import { errorMessage, isSojournError, SojournError } from '@sojourn/core/internal'
import { codeOf, isTransientFailure, NETWORK_ERROR } from '../shared/failure.js'

/** Advice by SQLSTATE code. */
const ADVICE: Readonly<Record<string, string>> = {
  '28P01': 'the password is wrong. Check the location',
  '28000': "the server refuses this user. Check the location, and the server's pg_hba.conf",
  '3D000': 'the database does not exist. Create it with CREATE DATABASE',
  '3F000': 'the schema does not exist. Create it with CREATE SCHEMA',
  '42P01':
    'the tables are gone. A migration tool, such as Prisma or Drizzle, may have dropped them. Restore the database, or restart a process to begin without sessions',
  '42501': 'the user lacks a right. Grant CREATE and USAGE on the schema, or make the user the owner of the tables',
  '25006': 'the server is read-only. Give the address of the primary',
  '53100': 'the disk of the server is full',
  '53300': 'the server has no free connection. Raise its limit, or give the other processes ?connections=1',
  '55P03': 'another connection has held a lock for longer than lock_timeout',
  '57014': 'the statement took too long',
}

/** SQLSTATE codes worth a retry: the connection was lost, or the server is starting, stopping or busy, or a lock is held. */
const TRANSIENT = /^(08|57P|53300|55P03|40P01|40001|25006)/

/** Returns true if a later attempt may succeed. */
export const isTransient = (error: unknown): boolean => {
  // A missing certificate file has the same code (ENOENT) as a missing Unix socket, but is not transient.
  if (isSojournError(error, 'INVALID_OPTION')) return false
  if (isSojournError(error)) return isTransientFailure(error) || (error.cause !== undefined && isTransient(error.cause))
  const code = codeOf(error)
  // The driver reports a lost connection without a code.
  return code === ''
    ? error instanceof Error && /^Connection terminated|not queryable|timeout expired/.test(error.message)
    : TRANSIENT.test(code) || NETWORK_ERROR.test(code)
}

/** Returns true if the server has no free connection. Poolers have no code for this, so their message is matched. */
export const isAtConnectionLimit = (error: unknown): boolean =>
  isSojournError(error) && (codeOf(error.cause) === '53300' || /max.?client/i.test(error.message))

/**
 * Returns true if a failed attempt with TLS may succeed in plain text, or the other way round: `pg_hba.conf` refused it
 * (28000), or the TLS handshake failed. Only errors that the server sent have a `severity`.
 */
export const mayNeedOtherTransport = (error: unknown): boolean =>
  codeOf(error) === '28000' || !(isTransient(error) || 'severity' in Object(error))

/** Converts a driver error to STORE_FAILED. @param name the server, such as `PostgreSQL at db.example.net:5432` */
export const toStoreError = (error: unknown, name: string): SojournError => {
  if (isSojournError(error)) return error
  const message = errorMessage(error)
  const advice = ADVICE[codeOf(error)]
  // Copy only the message and code, because the details of the driver's error may contain ids.
  const cause = Object.assign(new Error(message), { code: codeOf(error) })
  return new SojournError('STORE_FAILED', `${name}: ${advice ? `${advice} (${message})` : message}`, { cause })
}
