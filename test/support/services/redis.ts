/** A Redis server for a test, with a client. */
import { createClient } from 'redis'
import { hasService, startService } from './services.js'

export const hasRedis = await hasService('redis')

const connect = (url: string) => createClient({ url }).connect()

export interface Redis extends AsyncDisposable {
  readonly port: number
  readonly client: Awaited<ReturnType<typeof connect>>
}

export const startRedis = async (): Promise<Redis> => {
  const service = await startService('redis')
  const client = await connect(service.url)
  return {
    port: Number(new URL(service.url).port),
    client,
    async [Symbol.asyncDispose]() {
      client.destroy()
      await service[Symbol.asyncDispose]()
    },
  }
}
