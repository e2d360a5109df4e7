/** The flags that select and authenticate to admin listeners, shared by all commands that query running regions. */
import { DEFAULT_ADMIN_URL } from '../admin/admin-client.js'
import { fileFlag, JSON_FLAG, repeatedTextFlag } from './flags.js'

export const ADMIN_FLAGS = {
  ...JSON_FLAG,
  admin: repeatedTextFlag(
    {
      about: `The address of an admin listener, which can be given several times [SOJOURN_ADMIN_URL] (default: ${DEFAULT_ADMIN_URL})`,
    },
    '<url>',
  ),
  tokenFile: fileFlag({ about: 'A file with the token [SOJOURN_TOKEN: the token itself]' }),
  caFile: fileFlag({ about: 'PEM certificates of the authorities to trust' }),
  certFile: fileFlag({ about: 'The PEM certificate to show' }),
  keyFile: fileFlag({ about: 'The PEM private key of that certificate' }),
} as const
