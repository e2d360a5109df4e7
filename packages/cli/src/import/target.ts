/** Opens the target of `sojourn import`: a server (`--url`), or an app's directory or database (`--location`). */
import type { Limits, SessionApi } from '@sojourn/core/internal'
import { loadStoreSettings } from '@sojourn/server/parts'
import { actAsCreator } from '../admin/directory-owner.js'
import { readRegionSecrets } from '../admin/location-client.js'
import { CLIENT_FLAGS, connectToServer } from '../admin/server-client.js'
import type { Invocation } from '../command.js'
import { directoryFlag, durationFlag, textFlag, usageError } from '../flags/flags.js'
import { isDatabase, rethrowWithFlagHint, SECRET_FLAGS } from '../flags/location-flags.js'
import { configInput, SETTING_FLAGS } from '../flags/settings-flags.js'

export const TARGET_FLAGS = {
  url: textFlag({ about: 'The clients port of the server to fill, such as ws://127.0.0.1:7401' }, '<url>'),
  ...CLIENT_FLAGS,
  location: directoryFlag({
    about: 'Instead of --url: the directory or database that an app opens, also while it runs',
  }),
  region: textFlag(
    { about: 'With --location: the name of a region that does not exist yet [SOJOURN_REGION]' },
    '<name>',
  ),
  maxLifetime: durationFlag({ about: 'With --location: session.maxLifetime of an app that has never opened it' }),
  ...SECRET_FLAGS,
  encryptionActive: SETTING_FLAGS.encryptionActive!,
}

export interface ImportTarget {
  readonly sessions: SessionApi
  /** True if the app's `session.maxLifetime` is unknown, so that this command applies the default. */
  readonly isLifetimeGuessed?: boolean
  close(): Promise<void>
}

/** Reads the limits that the app has recorded at `--location`, without opening the region. */
export const readAppLimits = async (location: string | undefined): Promise<Partial<Limits> | undefined> =>
  location === undefined ? undefined : (await (await import('@sojourn/region')).notedOptions(location)).app?.limits

/** The timeout of each write. It is long enough for a restart of the server. */
const WRITE_TIMEOUT = '30s'

/** Opens the target that the flags name. @throws INVALID_OPTION, and the errors of `connect` and `openRegion` */
export const openTarget = async ({
  flags,
  env,
}: Pick<Invocation<typeof TARGET_FLAGS>, 'flags' | 'env'>): Promise<ImportTarget> => {
  const { url, location } = flags
  if ((url === undefined) === (location === undefined))
    throw usageError('url', 'give --url for a server, or --location for the directory of an app')
  if (url !== undefined) {
    const sessions = await connectToServer({ url, timeout: WRITE_TIMEOUT, whenUnavailable: 'wait' }, { flags, env })
    return { sessions, close: () => sessions.close() }
  }
  const { notedOptions, regionAt, visitRegion } = await import('@sojourn/region')
  const { maxLifetime } = flags
  const options = {
    ...readRegionSecrets({ flags, env }),
    session: maxLifetime === undefined ? undefined : { maxLifetime },
  }
  const restoreUser = isDatabase(location!) ? () => {} : await actAsCreator(location!)
  try {
    // Load the region's name if the user gave one, or if the location is empty, where a missing name is an error.
    const needsName =
      flags.region !== undefined || env.SOJOURN_REGION || env.SOJOURN_CONFIG || !(await regionAt(location!))
    const { region, keys = options.encryption } = needsName ? loadStoreSettings(configInput(flags, env)) : {}
    const sessions = await visitRegion({ ...options, encryption: keys, region, location: location! }).catch(
      rethrowWithFlagHint,
    )
    return {
      sessions,
      // The default applies if this command runs shards itself, and no app has recorded its session options.
      isLifetimeGuessed:
        maxLifetime === undefined && sessions.replicas.size > 0 && !(await notedOptions(location!)).session,
      close: () => sessions.close().finally(restoreUser),
    }
  } catch (error) {
    restoreUser()
    throw error
  }
}
