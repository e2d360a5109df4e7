/** Floods of client messages, in which each token counts as a separate bearer. */
import type { Bearer, TokenBook } from '@sojourn/gateway'
import type { FromClient, FromServer } from '@sojourn/wire'
import type { Served } from '../regions/serve.js'
import { until } from '../until.js'
import type { Caller } from './client.js'

/** Each token is its own bearer. */
export const tokens: TokenBook = { check: (name): Bearer => ({ name, scope: 'admin' }) }

export const status = ({ listener }: Served) => listener.status()

/** Sends many messages, a few thousand at a time, and reads all answers. Returns the last ones. */
export const say = async (
  caller: Caller,
  count: number,
  message: (n: number) => FromClient,
  atOnce = 4_000,
): Promise<readonly FromServer[]> => {
  for (let from = 0; from < count; from += atOnce) {
    caller.heard.length = 0
    const many = Math.min(atOnce, count - from)
    caller.say(...Array.from({ length: many }, (_, n) => message(from + n)), { type: 'ping', number: from + 1 })
    const answers = () => caller.heard.filter(({ type }) => type !== 'changed').length
    await until(() => answers() === many + 1, 'the answers')
  }
  return caller.heard
}

export const watch = (number: number, id: string): FromClient => ({ type: 'get', number, id, watch: true, options: {} })
