/**
 * The commands that need only an admin client. main.ts tries this list before the full table, because leaving out the
 * server's code halves their start time.
 */
import type { CommandEntry } from './command.js'
import { region, status, top, verifyCommand } from './region-commands.js'
import { end, get, sessions, touch } from './session-commands.js'

export const QUICK_COMMANDS: readonly CommandEntry[] = [status, top, get, touch, sessions, end, verifyCommand, region]
