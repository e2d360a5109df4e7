/** Declares `sojourn backup` and `sojourn restore`. The folder backup/ implements them. */
import { refuseOption } from '@sojourn/core/internal'
import { loadStoreSettings } from '@sojourn/server/parts'
import { loadIdentities, loadRecipients } from '../backup/age.js'
import { backUp } from '../backup/backup.js'
import { openBackupSource } from '../backup/backup-source.js'
import { command } from '../command.js'
import { JSON_FLAG, QUIET_FLAG, repeatedTextFlag, switchFlag, textFlag } from '../flags/flags.js'
import { CONFIG_FLAG, configInput, SETTING_FLAGS } from '../flags/settings-flags.js'
import { adminCommand } from './admin-command.js'

export const backup = adminCommand({
  name: 'backup',
  about: 'Back up a region to a file',
  arguments: [
    { name: 'file', about: 'The file to write, which must not exist yet, or - for standard output', files: 'file' },
  ],
  flags: {
    ...QUIET_FLAG,
    ageRecipient: repeatedTextFlag(
      {
        about: 'Encrypt the backup to this age public key. Only the matching identity can decrypt it. Can be repeated',
      },
      '<age1…>',
    ),
    ageRecipientsFile: repeatedTextFlag({ about: 'A file of age public keys, one per line', files: 'file' }, '<file>'),
    skipCorrupt: switchFlag('Skip corrupt records instead of failing. A restore may then undo a skipped logout'),
  },
  example: {
    line: 'sojourn backup eu.backup',
    does: 'Copy the region to a temporary file, verify it, and rename it to eu.backup',
  },
  async run({ args, flags, out }, [client]) {
    const recipients = await loadRecipients(flags.ageRecipient, flags.ageRecipientsFile)
    return backUp(client, { file: args[0]!, recipients, skipsCorrupt: flags.skipCorrupt }, out)
  },
})

export const restoreCommand = command({
  name: 'restore',
  about: 'Restore a stopped region from a backup, or from a Kafka topic',
  arguments: [
    {
      name: 'file',
      about: 'A file written by `sojourn backup`, also after gzip, or - for standard input',
      files: 'file',
      isOptional: true,
    },
  ],
  flags: {
    ...CONFIG_FLAG,
    from: textFlag(
      { about: 'Read records from a Kafka topic instead of a file: kafka://broker:9092/sessions' },
      '<url>',
    ),
    shards: textFlag(
      { about: 'The number of shards, which must match the other regions. Default: as in the backup [SOJOURN_SHARDS]' },
      '<number>',
    ),
    region: textFlag(
      { about: 'The region to restore. Default: the region that was backed up [SOJOURN_REGION]' },
      '<name>',
    ),
    data: SETTING_FLAGS.data!,
    location: textFlag(
      {
        about: 'Instead of --data: the directory or database address that an app opens. It must be empty',
        files: 'directory',
      },
      '<location>',
    ),
    locationFile: SETTING_FLAGS.locationFile!,
    dangerouslyServeAtOnce: switchFlag(
      'Let a region without peers open immediately, even though this revives sessions that ended after the backup',
    ),
    encryptionKeysFile: SETTING_FLAGS.encryptionKeysFile!,
    encryptionActive: SETTING_FLAGS.encryptionActive!,
    fromRegion: textFlag({ about: 'The region that was backed up, if it differs from the configured one' }, '<name>'),
    ageIdentity: repeatedTextFlag(
      { about: 'A file of age identities (private keys) to decrypt the backup with', files: 'file' },
      '<file>',
    ),
    ...JSON_FLAG,
    ...QUIET_FLAG,
  },
  example: {
    line: 'sojourn restore eu.backup --data ./sojourn-data',
    does: 'Restore the backup into ./sojourn-data, ready for the next start of the region',
  },
  async run({ args, flags, env, input, out }) {
    const { nextStepText, readBackupRegion, restore } = await import('../backup/restore.js')
    const { fromRegion, location, dangerouslyServeAtOnce: servesAtOnce } = flags
    const source = args[0] ?? flags.from
    if (source === undefined || (args[0] !== undefined && flags.from !== undefined))
      return refuseOption('file', 'give the file of a backup, or --from kafka://…')
    if (location !== undefined && (flags.data ?? flags.locationFile) !== undefined)
      return refuseOption('location', 'give only one of --location, --location-file and --data')
    const loadTarget = (region?: string) => {
      const settings = loadStoreSettings(configInput(flags, env), region)
      return { ...settings, location: location ?? settings.location, servesAtOnce }
    }
    if (/^\w+:\/\//.test(source)) {
      const { restoreTopic } = await import('../backup/topic-restore.js')
      await restoreTopic(source, loadTarget(), out)
    } else {
      const identities = await loadIdentities(flags.ageIdentity)
      const file = await openBackupSource(source, input)
      try {
        const backupRegion = fromRegion === undefined ? await readBackupRegion(file, identities) : undefined
        await restore(file, { ...loadTarget(backupRegion), fromRegion }, identities, out)
      } finally {
        await file.close()
      }
    }
    if (location !== undefined && !out.isJson) out.text(nextStepText(location, servesAtOnce))
  },
})
