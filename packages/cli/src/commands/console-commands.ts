/**
 * Declares `sojourn console`, which serves the web console for a region inside an app, and `activity`, `history` and
 * `inspect`, which show the console's data in a terminal.
 */
import { pointerFault, refuseOption, systemPause } from '@sojourn/core/internal'
import { ADMIN_FLAGS, CERTIFICATE_FLAGS, createAdminClients } from '../admin/admin-client.js'
import { command } from '../command.js'
import { countFlag, invalidFlagError, textFlag } from '../flags/flags.js'
import { LOCATION_FLAGS } from '../flags/location-flags.js'
import { inspectSession } from '../sessions/session.js'
import { activityText, historyText } from '../status/activity.js'
import { adminCommand, withLocationClients } from './admin-command.js'

/** How long to wait for the first samples. An app only starts sampling its calls when it is first asked. */
const FIRST_SAMPLES_WAIT_MS = 3_500

export const activity = adminCommand({
  name: 'activity',
  about: 'Show call rates, latencies, memory and disk usage',
  flags: {},
  example: { line: 'sojourn activity', does: 'List each type of call that the region answered in the last minute' },
  helpFooter: '\nAn app only starts measuring when it is first queried, so the first table covers three seconds.',
  async run({ flags, out }, [client]) {
    let answer = await client.ask('activity', {})
    if (answer.samples.length === 0 && (flags.location || flags.locationFile))
      answer = await systemPause(FIRST_SAMPLES_WAIT_MS).then(() => client.ask('activity', {}))
    out.result(answer, () => activityText(answer, out.paint))
  },
})

export const history = command({
  name: 'history',
  about: 'Compare a day of session counts with last week',
  flags: ADMIN_FLAGS,
  example: { line: 'sojourn history', does: 'Show live, created, ended and expired sessions over the last 24 hours' },
  async run({ flags, env, out }) {
    const answer = await createAdminClients(flags, env)[0].ask('history', {})
    out.result(answer, () => historyText(answer, out.paint))
  },
})

export const webConsole = command({
  name: 'console',
  about: 'Serve the console for a region inside an app',
  flags: {
    ...LOCATION_FLAGS,
    port: countFlag({ about: 'The port to listen on at 127.0.0.1 (default: any free port)' }, 65_535),
    showData: textFlag({ about: 'The fields of session data to show, such as /cart,/locale' }, '<pointers>'),
    ...CERTIFICATE_FLAGS,
  },
  example: {
    line: 'sojourn console --location ./data/eu',
    does: 'Print a one-time sign-in link, and serve the console until Ctrl-C',
  },
  run: (invocation) =>
    withLocationClients(invocation, async (clients) => {
      const { flags, out } = invocation
      if (clients.length === 0)
        refuseOption(
          'location',
          'give the directory or database of the app. A server has its console at /console/ on its admin port',
        )
      const invalid = flags.showData?.split(',').find((pointer) => pointerFault(pointer.trim()))
      if (invalid !== undefined) throw invalidFlagError('--show-data', invalid, 'JSON pointers, such as /cart,/locale')
      const { serveConsole } = await import('@sojourn/server')
      const attachAll = async () => (await Promise.all(clients.map((client) => client.attach())))[0]!
      const { link } = await serveConsole(attachAll, flags.port ?? 0, (error) => out.notice(`sojourn: ${error}`))
      out.notice('This link signs in once. Ctrl-C stops the console.')
      out.text(link)
      // Serve until a signal ends the process.
      return new Promise<never>(() => {})
    }),
})

export const inspect = adminCommand({
  name: 'inspect',
  about: 'Show a session by its handle, or why it ended',
  arguments: [{ name: 'handle', about: 'The handle of the session, or at least its first 12 digits' }],
  flags: {},
  example: { line: 'sojourn inspect "$HANDLE"', does: 'Show when and why the session ended or expired' },
  run: ({ args, out }, [client]) => inspectSession(client, args[0]!.trim().toLowerCase(), out),
})
