/**
 * The table of all CLI commands, from which the parser, the help and shell completion are built. Commands with heavy
 * dependencies import them only when they run.
 */

import { type CommandEntry, command } from '../command.js'
import { archive } from './archive-commands.js'
import { backup, restoreCommand } from './backup-commands.js'
import { bench } from './bench-command.js'
import { completionScript, SHELLS, type Shell } from './completion.js'
import { activity, history, inspect, webConsole } from './console-commands.js'
import { events } from './event-commands.js'
import { importCommand } from './import-commands.js'
import { keygen, rekeyCommand } from './key-commands.js'
import { move } from './move-commands.js'
import { region, status, top, verifyCommand } from './region-commands.js'
import { configCheck, dev, serve, settings } from './server-commands.js'
import { end, get, sessions, touch } from './session-commands.js'

const completion = command({
  name: 'completion',
  about: 'Write a completion script for a shell',
  arguments: [{ name: 'shell', about: `One of ${SHELLS.join(', ')}`, choices: SHELLS }],
  flags: {},
  example: {
    line: 'source <(sojourn completion bash)',
    does: 'Enable completion in the current shell. Add the line to ~/.bashrc to make it permanent',
  },
  helpFooter: `
  zsh:   put \`source <(sojourn completion zsh)\` after compinit in ~/.zshrc
  fish:  sojourn completion fish > ~/.config/fish/completions/sojourn.fish`,
  async run({ args, out }) {
    out.text(completionScript(args[0] as Shell, COMMANDS))
  },
})

/** All commands and groups, in the order of the help. */
export const COMMANDS: readonly CommandEntry[] = [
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
  verifyCommand,
  bench,
  backup,
  restoreCommand,
  importCommand,
  archive,
  keygen,
  rekeyCommand,
  region,
  move,
  { name: 'config', about: 'Inspect the settings of a server without starting it', commands: [configCheck] },
  settings,
  completion,
]
