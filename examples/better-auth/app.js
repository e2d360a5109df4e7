/** Better Auth with its sessions in one region. */
import { createServer } from 'node:http'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'
import { toNodeHandler } from 'better-auth/node'
import { openRegion } from 'sojourn'
import { secondaryStorage } from 'sojourn/better-auth'

const {
  PORT = 3000,
  APP_URL = `http://localhost:${PORT}`,
  SECRET = 'for trying it out on this machine only',
} = process.env

const sessions = await openRegion({ region: 'eu', location: './data/eu', subjectKey: SECRET })
const storage = secondaryStorage({ sessions })
const auth = betterAuth({
  baseURL: APP_URL,
  secret: SECRET,
  database: memoryAdapter({ user: [], account: [] }), // your database of users
  emailAndPassword: { enabled: true },
  secondaryStorage: storage,
  databaseHooks: storage.databaseHooks,
})

createServer(toNodeHandler(auth)).listen(PORT, () => console.log(`eu ${APP_URL}/api/auth/get-session`))
