/** Generates the region's secret once, into `.env`. A new secret would log everybody out. */
import { randomBytes } from 'node:crypto'
import { existsSync, writeFileSync } from 'node:fs'

if (!existsSync('.env')) writeFileSync('.env', `SOJOURN_SECRET=${randomBytes(32).toString('hex')}\n`, { mode: 0o600 })
