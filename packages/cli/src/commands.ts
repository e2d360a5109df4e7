/** The table of commands. Each loads its code when it runs. */
import { command, type Entry } from './command.js'
import { archive } from './commands/archive-commands.js'
import { backup, restoring } from './commands/backup-commands.js'
import { activity, history, inspect, webConsole } from './commands/console-commands.js'
import { events } from './commands/event-commands.js'
import { importing } from './commands/import-commands.js'
import { keygen, rekeying } from './commands/key-commands.js'
import { move } from './commands/move-commands.js'
import { region, status, top, verifying } from './commands/region-commands.js'
import { configCheck, dev, serve, settings } from './commands/server-commands.js'
import { end, get, sessions, touch } from './commands/session-commands.js'
import { completionScript, SHELLS, type Shell } from './completion.js'
import { EXIT } from './exit-codes.js'

const completion = command({
  name: 'completion',
  about: 'Write a completion script for a shell',
  arguments: [{ name: 'shell', about: `One of ${SHELLS.join(', ')}`, choices: SHELLS }],
  flags: {},
  example: {
    line: 'source <(sojourn completion bash)',
    does: 'This bash completes sojourn; put the line into ~/.bashrc to keep it',
  },
  more: `
  zsh:   put \`source <(sojourn completion zsh)\` after compinit in ~/.zshrc
  fish:  sojourn completion fish > ~/.config/fish/completions/sojourn.fish`,
  async run({ args, out }) {
    out.text(completionScript(args[0] as Shell, COMMANDS))
    return EXIT.ok
  },
})

/** In the order of the help. */
export const COMMANDS: readonly Entry[] = [
  serve,
  dev,
  status,
  top,
  activity,
  history,
  webConsole,
  get,
  touch,
  sessions,
  inspect,
  end,
  events,
  verifying,
  backup,
  restoring,
  importing,
  archive,
  keygen,
  rekeying,
  region,
  move,
  { name: 'config', about: 'Look at the settings of a server without starting it', commands: [configCheck] },
  settings,
  completion,
]
