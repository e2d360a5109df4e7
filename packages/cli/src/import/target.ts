/** The region that `sojourn import` fills: a running server, or the directory of an app. */
import { type SessionApi, SojournError } from '@sojourn/core/internal'
import { loadPart } from '@sojourn/server/parts'
import { credentialsOf } from '../admin-client.js'
import { ADMIN_FLAGS } from '../admin-flags.js'
import type { Call } from '../command.js'
import { directory, duration, text } from '../flags.js'
import { configInput, SETTING_FLAGS } from '../settings-flags.js'

const { tokenFile, caFile, certFile, keyFile } = ADMIN_FLAGS

export const TARGET_FLAGS = {
  url: text({ about: 'The clients port of the server to fill, such as ws://127.0.0.1:7401' }, '<url>'),
  tokenFile,
  caFile,
  certFile,
  keyFile,
  location: directory({
    about: 'Instead of --url: the directory that an app opens with openRegion, also while it runs',
  }),
  region: text({ about: 'With --location: the name of its region [SOJOURN_REGION]' }, '<name>'),
  maxLifetime: duration({ about: 'With --location: session.maxLifetime of an app that has never opened it' }),
  encryptionKeysFile: SETTING_FLAGS.encryptionKeysFile!,
  encryptionActive: SETTING_FLAGS.encryptionActive!,
}

export interface Target {
  readonly sessions: SessionApi
  /** True if the command runs shards with the default of `session.maxLifetime`, which may not be the app's. */
  readonly isLifetimeGuessed?: boolean
  close(): Promise<void>
}

/** How long a session may wait while the server restarts. */
const TIMEOUT = '30s'

/** @throws INVALID_OPTION, and the errors of `connect` and `openRegion` */
export const openTarget = async ({ flags, env }: Pick<Call<typeof TARGET_FLAGS>, 'flags' | 'env'>): Promise<Target> => {
  const { url, location } = flags
  if ((url === undefined) === (location === undefined))
    throw new SojournError('INVALID_OPTION', 'give --url for a server, or --location for the directory of an app', {
      option: 'url',
    })
  if (url !== undefined) {
    const { connect } = await import('@sojourn/client')
    const { token, tls } = credentialsOf(flags, env)
    const sessions = await connect({ url, token, tls, timeout: TIMEOUT, whenUnavailable: 'wait' })
    return { sessions, close: () => sessions.close() }
  }
  const { region, keys } = loadPart(configInput(flags, env))
  const { notedSession, visitRegion } = await import('@sojourn/region')
  const subjectKey = env.SOJOURN_SUBJECT_KEY ?? env.SOJOURN_SECRET
  const { maxLifetime } = flags
  const sessions = await visitRegion({
    region,
    location: location!,
    subjectKey,
    encryption: keys,
    ...(maxLifetime !== undefined && { session: { maxLifetime } }),
  })
  return {
    sessions,
    isLifetimeGuessed: maxLifetime === undefined && sessions.replicas.size > 0 && !(await notedSession(location!)),
    close: () => sessions.close(),
  }
}
