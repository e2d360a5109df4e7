/**
 * The flags with which a command attaches to a region directly (`--location`), instead of calling a server. This file
 * also rewrites the region's errors so that they name these flags.
 */
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'
import { fileFlag, repeatedTextFlag, switchFlag } from './flags.js'

const group = 'For a region inside an app:'

/** The secrets that all processes of a region share. Their files have the names of the server's settings. */
export const SECRET_FLAGS = {
  secretFile: fileFlag({
    about: 'A file with the secret, which a database needs [SOJOURN_SECRET: the secret itself]',
    group,
  }),
  subjectKeyFile: fileFlag({
    about: 'A file with the subjectKey, for subjects while no app runs [SOJOURN_SUBJECT_KEY] (default: the secret)',
    group,
  }),
  encryptionKeysFile: fileFlag({
    about: 'A file with a line id=key for each encryption key [SOJOURN_ENCRYPTION_KEYS]',
    group,
  }),
  tlsFromSecret: { ...switchFlag('The app has tls.fromSecret, and its region is in a database'), group },
} as const

export const LOCATION_FLAGS = {
  location: repeatedTextFlag(
    {
      about: 'The directory or database address that the app opens. Repeat it for other regions',
      files: 'directory',
      group,
    },
    '<location>',
  ),
  locationFile: fileFlag({ about: 'A file with the address, because other users can read arguments', group }),
  ...SECRET_FLAGS,
} as const

/** True for a database address, false for a directory. */
export const isDatabase = (location: string): boolean => location.includes('://')

const SECRET_SOURCES = '--secret-file or SOJOURN_SECRET'

/** Returns the error's message with advice about the flag that fixes it, or undefined if no flag does. */
const messageWithAdvice = (error: SojournError): string | undefined => {
  const text = messageOf(error)
  if (error.code === 'TOKEN_REFUSED') return `the app has another secret than the one in ${SECRET_SOURCES}`
  if (error.code === 'ENCRYPTION_KEY')
    return `${text}. This command takes the keys from --encryption-keys-file or SOJOURN_ENCRYPTION_KEYS`
  if (error.code === 'UNAVAILABLE' && text.includes('processes.advertise'))
    return `${text}. If the app has the option tls, give --tls-from-secret, or give --cert-file, --key-file and --ca-file`
  if (error.code !== 'INVALID_OPTION') return undefined
  if (error.option === 'secret') return `${text}. Give the app's secret in ${SECRET_SOURCES}`
  if (!text.includes('no key for subjects')) return undefined
  return `the key for subjects is missing, or is not the app's. While no app runs, give its subjectKey in --subject-key-file or SOJOURN_SUBJECT_KEY; if it has none, its secret in ${SECRET_SOURCES}. An app with neither has no subjects`
}

/** Rethrows an error of a region. If a secret or key is missing, the message names the flag to give. */
export const rethrowWithFlagHint = (error: unknown): never => {
  if (!isSojournError(error)) throw error
  const text = messageWithAdvice(error)
  if (text === undefined) throw error
  throw new SojournError(error.code === 'TOKEN_REFUSED' ? 'INVALID_OPTION' : error.code, text, { cause: error })
}
