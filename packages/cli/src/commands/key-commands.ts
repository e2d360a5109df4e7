/** Declares `sojourn keygen` and `sojourn rekey`, which create and rotate the keys for encryption at rest. */
import { systemClock, systemRandom } from '@sojourn/core/internal'
import { EXIT } from '../exit-codes.js'
import { ADMIN_FLAGS, adminClientsOf, REAL_TIME } from '../flags/admin-flags.js'
import { QUIET_FLAG, textFlag } from '../flags/flags.js'
import { newKeyLine, rekey } from '../operations/rekey.js'
import { command } from './command.js'

export const keygen = command({
  name: 'keygen',
  about: 'Generate a key for encryption at rest',
  flags: {
    id: textFlag({ about: 'The id of the key, which no output hides (default: the day, and four digits)' }, '<id>'),
  },
  example: {
    line: '(umask 077; sojourn keygen >> sojourn.keys)',
    does: 'The last line of the file has the key that the server uses from its next start, or rekey, on',
  },
  helpFooter: `
The line is secret, but for the id. Keep each key for as long as a backup needs it: without its key, nobody can read a backup or a store.`,
  async run({ flags, out }) {
    out.text(newKeyLine(flags.id, systemClock.now(), systemRandom))
    return EXIT.ok
  },
})

export const rekeyCommand = command({
  name: 'rekey',
  about: 'Encrypt a running region with the active key',
  flags: { ...ADMIN_FLAGS, ...QUIET_FLAG },
  example: {
    line: 'sojourn rekey',
    does: 'The server reads its file of keys anew, encrypts everything with the active one, and needs no other afterwards',
  },
  helpFooter: `
The server does the work, also after Ctrl-C. Where it ends in between, nothing is lost, and the next rekey does the rest.
Backups that were taken before still need the key that they were encrypted with.`,
  run: ({ flags, env, out }) =>
    rekey(adminClientsOf({ flags, env })[0], { isJson: flags.json, isQuiet: flags.quiet, pause: REAL_TIME.pause }, out),
})
