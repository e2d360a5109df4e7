/**
 * Declares `sojourn move release` and `undo`. After a region has moved to another location, its old data is kept for a
 * while. These commands erase it early, or return the region to it.
 */
import { refuseOption } from '@sojourn/core/internal'
import { dataPathsIn, loadStoreSettings } from '@sojourn/server/parts'
import { actAsOwner } from '../admin/directory-owner.js'
import { type CommandGroup, command, type Invocation } from '../command.js'
import { switchFlag, textFlag } from '../flags/flags.js'
import { isDatabase } from '../flags/location-flags.js'
import { CONFIG_FLAG, configInput, SETTING_FLAGS } from '../flags/settings-flags.js'

const CURRENT_LOCATION_FLAGS = {
  ...CONFIG_FLAG,
  data: SETTING_FLAGS.data!,
  location: textFlag(
    { about: 'Instead of --data: the directory or database address of an app', files: 'directory' },
    '<location>',
  ),
  locationFile: SETTING_FLAGS.locationFile!,
} as const

const releaseOrUndo = async (
  { flags, env }: Invocation<typeof CURRENT_LOCATION_FLAGS>,
  action: 'release' | 'undo',
): Promise<void> => {
  const { settleMove } = await import('@sojourn/region')
  // The name of the region is a placeholder, because the real one is stored in the location.
  const settings = loadStoreSettings(configInput(flags, env), 'any')
  const location = flags.location ?? (flags.data ? undefined : settings.location) ?? dataPathsIn(settings.data).store
  const { data: formerData, location: formerLocation } = (action === 'undo' && settings.readMovedFrom()) || {}
  const movedFrom = formerLocation ?? (formerData && dataPathsIn(formerData).store)
  const directory = [movedFrom, location].find((candidate) => candidate !== undefined && !isDatabase(`${candidate}`))
  const restoreUser = directory === undefined ? undefined : await actAsOwner(`${directory}`)
  await settleMove(location, action, movedFrom).finally(restoreUser)
}

const release = command({
  name: 'release',
  about: 'Let a region erase its old location now, instead of an hour after the switch',
  flags: CURRENT_LOCATION_FLAGS,
  example: { line: 'sojourn move release --location-file new.url', does: 'Finish the move. This cannot be undone' },
  async run(invocation) {
    await releaseOrUndo(invocation, 'release')
    invocation.out.text(
      'The old location is released. The processes of the region erase it, and then report the move as done',
    )
  },
})

const undo = command({
  name: 'undo',
  about: 'Return a stopped region to its old location, if the new one has lost the sessions',
  flags: {
    ...CURRENT_LOCATION_FLAGS,
    movedFrom: SETTING_FLAGS.movedFrom!,
    movedFromFile: SETTING_FLAGS.movedFromFile!,
    dangerouslyDropChanges: switchFlag('Accept that the logins, writes and logouts since the switch are lost'),
  },
  example: {
    line: 'sojourn move undo --location-file new.url --moved-from ./data/eu --dangerously-drop-changes',
    does: 'Reactivate the old location, with the sessions that it had at the switch',
  },
  async run(invocation) {
    if (!invocation.flags.dangerouslyDropChanges)
      refuseOption(
        '--dangerously-drop-changes',
        'is required, because sessions that ended since the switch are live again. Stop all processes of the region first',
      )
    await releaseOrUndo(invocation, 'undo')
    invocation.out.text('The region is in its old location again. Start it there, or move it to an empty location')
  },
})

export const move: CommandGroup = {
  name: 'move',
  about: 'Release the old location of a move, or return to it',
  commands: [release, undo],
}
