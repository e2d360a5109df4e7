/** Reads the environment of the shop that keeps its sessions in a server (remote.ts). */
import { readSecret } from './secret.js'

/** The settings of a shop that uses a server, from its environment. */
export interface RemoteSettings {
  readonly region: string
  readonly host: string
  readonly port: number
  /** The client listeners of servers, nearest first. */
  readonly urls: readonly string[]
  readonly token: string
  /** Signs the cookies. The same in all regions, so that a cookie is valid in each. */
  readonly cookieSecret: string
  /** How long the shop serves on after SIGTERM, while a load balancer still sends it requests. */
  readonly stopDelayMs: number
}

/** @throws an error for the operator, which names the variable */
export const readRemoteSettings = (env: NodeJS.ProcessEnv): RemoteSettings => {
  const needed = (name: string, what: string): string => {
    const value = env[name]
    if (!value) throw new Error(`${name} is not set; give ${what}`)
    return value
  }
  const secret = (name: string, what: string): string => {
    const file = needed(name, `a file with ${what}`)
    try {
      return readSecret(file)
    } catch (error) {
      throw new Error(`${name} is ${file}, which cannot be read (${(error as NodeJS.ErrnoException).code})`)
    }
  }
  const port = Number(env.SHOP_PORT || 3000)
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw new Error(`SHOP_PORT is ${JSON.stringify(env.SHOP_PORT)}; give a port, a number from 0 to 65535`)
  const stopDelayMs = 1_000 * Number(env.SHOP_STOP_DELAY_SECONDS || 0)
  if (!(stopDelayMs >= 0 && stopDelayMs <= 600_000))
    throw new Error(
      `SHOP_STOP_DELAY_SECONDS is ${JSON.stringify(env.SHOP_STOP_DELAY_SECONDS)}; give a number from 0 to 600`,
    )
  return {
    stopDelayMs,
    region: needed('SHOP_REGION', 'the name of the region that the shop stands in, such as eu'),
    host: env.SHOP_HOST || '127.0.0.1',
    port,
    urls: needed('SHOP_SESSIONS', 'the addresses of client listeners, the nearest first, separated by commas').split(
      ',',
    ),
    token: secret('SHOP_TOKEN_FILE', 'a token whose scope is write'),
    cookieSecret: secret('SHOP_COOKIE_SECRET_FILE', 'the secret that signs cookies, the same in all regions'),
  }
}
