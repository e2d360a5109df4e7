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
    id: textFlag({ about: 'The key id, which is not secret (default: the date and four hex digits)' }, '<id>'),
  },
  example: {
    line: '(umask 077; sojourn keygen >> sojourn.keys)',
    does: 'Append a new key to the file. The server uses it after the next restart or rekey',
  },
  helpFooter: `
The output is secret, except for the id. Keep each key as long as any backup needs it: a backup or store cannot be read without its key.`,
  async run({ flags, out }) {
    out.text(newKeyLine(flags.id, systemClock.now(), systemRandom))
    return EXIT.ok
  },
})

export const rekeyCommand = command({
  name: 'rekey',
  about: 'Re-encrypt a running region with the active key',
  flags: { ...ADMIN_FLAGS, ...QUIET_FLAG },
  example: {
    line: 'sojourn rekey',
    does: 'Reload the key file and re-encrypt everything with the active key, so that the server needs no other key',
  },
  helpFooter: `
The work runs on the server and continues after Ctrl-C. If the server stops midway, nothing is lost, and the next rekey finishes the job.
Earlier backups still need the key that they were encrypted with.`,
  run: ({ flags, env, out }) =>
    rekey(adminClientsOf({ flags, env })[0], { isJson: flags.json, isQuiet: flags.quiet, pause: REAL_TIME.pause }, out),
})
