/** Declares the commands that run servers or show their settings: `serve`, `dev`, `settings` and `config check`. */
import { refuseOption, systemClock } from '@sojourn/core/internal'
import { settingsTable } from '@sojourn/server/parts'
import { parseRegions } from '../dev/plan.js'
import { EXIT } from '../exit-codes.js'
import { countFlag, directoryFlag, JSON_FLAG, switchFlag, textFlag } from '../flags/flags.js'
import { CONFIG_FLAG, configInput, SECRETS_HELP, SETTING_FLAGS } from '../flags/settings-flags.js'
import { checkConfig } from '../serve/config-check.js'
import { command } from './command.js'

const SERVE_FOOTER = `
Every setting is, in this order of precedence, a flag, an environment variable (in brackets), or an entry of sojourn.yaml (--clients-port
is port below clients).

Secrets come from the environment, or from the files that settings name; never from flags, which every user of a machine can read:
${SECRETS_HELP}

Signals:
  SIGTERM, SIGINT   The server accepts no connections, answers requests in flight, sends its last commits to the peers, and stops.
                    A second signal stops it at once.
  SIGHUP            The server reads the files of certificates, tokens and identity keys anew.

Exit codes:
  0    The server stopped as asked.
  2    Settings or arguments are wrong.
  3    The store could not be opened: it is in use, damaged, or of another version. Or it could not be closed: its disk is full.
  4    The server cannot listen on an address.
  6    The stop took longer than shutdownTimeout, and what was in flight was cut.
  70   Sojourn has a bug. The log has the error.
  130, 143   The server stopped at once on a second SIGINT, SIGTERM.`

export const serve = command({
  name: 'serve',
  about: 'Run the server of a region',
  flags: { ...CONFIG_FLAG, ...SETTING_FLAGS },
  example: {
    line: 'sojourn serve --config sojourn.yaml',
    does: 'The server runs in the foreground until a signal ends it',
  },
  helpFooter: SERVE_FOOTER,
  async run({ flags, env, out }) {
    const { runServer } = await import('../serve/serve-command.js')
    out.markAsLog()
    await runServer(configInput(flags, env))
    return undefined
  },
})

export const dev = command({
  name: 'dev',
  about: 'Run a cluster with sample visitors on this machine',
  flags: {
    regions: {
      ...textFlag({ about: 'The number of regions, or their names, such as eu,us,ap', default: '3' }, '<regions>'),
      read: (text, name) => parseRegions(text as string, name),
    },
    data: directoryFlag({
      about: 'The directory of data, ports and tokens (default: a temporary one, removed at the end)',
    }),
    port: countFlag({ about: 'The first of three ports for each region (default: the system chooses)' }, 65_535),
    idle: switchFlag('Run no sample visitors, which is the default with --json'),
    visitors: switchFlag('Run sample visitors even with --json'),
    verbose: switchFlag('Show the whole log of the regions instead of warnings only'),
    ...JSON_FLAG,
  },
  example: {
    line: 'sojourn dev --regions 3',
    does: 'Three regions start; the command prints how an app connects to each',
  },
  helpFooter: `
Secrets and tokens are made anew and stand in the directory, for its owner alone. The first line of --json says how to reach each region.
Type cut, heal, stop, kill, start or restart with the name of a region, or write such lines to standard input.
When a region cannot start, or all have ended by themselves, the command ends with 7, or with the region's own 2, 3 or 4.`,
  async run({ flags, env, out }) {
    const { runCluster } = await import('../dev/cluster.js')
    const { regions, data, port, idle, visitors, verbose, json } = flags
    if (idle && visitors) refuseOption('idle', 'give --idle or --visitors, not both')
    // With --json a program is driving the cluster, and sample visitors would distort its session counts.
    const isIdle = idle || (json && !visitors)
    return runCluster({ regions, data, port, isIdle, isVerbose: verbose, isJson: json, clock: systemClock, env }, out)
  },
})

export const settings = command({
  name: 'settings',
  about: 'Print all settings of serve as a Markdown table',
  flags: {},
  example: {
    line: 'sojourn settings',
    does: 'The table has each setting, its variable, its default and what it allows',
  },
  async run({ out }) {
    out.text(settingsTable())
    return EXIT.ok
  },
})

export const configCheck = command({
  name: 'check',
  about: 'Check settings, and show where each comes from',
  arguments: [{ name: 'file', isOptional: true, about: 'The file of settings, as --config names it', files: 'file' }],
  flags: {
    ...JSON_FLAG,
    given: switchFlag('Hide settings that nobody set'),
    ...CONFIG_FLAG,
    ...SETTING_FLAGS,
  },
  example: {
    line: 'sojourn config check --config sojourn.yaml',
    does: 'A table shows each setting, its value, and where that comes from',
  },
  helpFooter: `
The command reads the file, the environment and the flags, and the files of secrets, tokens and certificates, and opens nothing else.
It ends with 2 where something is wrong, and never shows a secret.`,
  run: async ({ args, flags, env, out }) =>
    checkConfig(
      configInput({ ...flags, config: args[0] ?? flags.config }, env),
      { isJson: flags.json as boolean, isGivenOnly: flags.given as boolean },
      out,
    ),
})
