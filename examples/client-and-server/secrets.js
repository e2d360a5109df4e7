/** Generates the secrets once: `.env` for the app, and two files in `secrets` for the server. */
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'

const generate = () => randomBytes(32).toString('hex')
const save = (file, ...lines) => writeFileSync(file, `${lines.join('\n')}\n`, { mode: 0o600 })

if (!existsSync('.env')) {
  const token = generate()
  mkdirSync('secrets', { recursive: true })
  save('secrets/secret', generate())
  save('secrets/tokens', `shop:write:${token}`)
  save('.env', `SOJOURN_TOKEN=${token}`, `COOKIE_SECRET=${generate()}`)
}
