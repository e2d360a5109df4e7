/** Runs an app unchanged in several workers of node:cluster, and sends requests to it. */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { type Agent, request } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tryOrUndefined } from '@sojourn/core/internal'
import { emptyDirectory } from '../pages/snippets.js'
import { BARE_ENV } from '../processes/bare-env.js'
import { withoutNotice } from '../processes/child-output.js'
import { until } from '../until.js'

const PRIMARY = fileURLToPath(new URL('cluster-primary.mjs', import.meta.url))

export interface Answer {
  readonly status: number
  /** The process that answered. */
  readonly pid: number
  readonly body: { readonly views?: number }
}

/** A browser that opens a connection for each request, so that each one can reach another process. */
export class Visitor {
  #cookie = ''
  /** How often it got another session. */
  sessions = 0
  /** The last count that it saw. */
  views = 0

  /** Rejects if there was no answer. @param agent keeps the connection, and so the process */
  ask(url: string, method = 'GET', agent: Agent | false = false): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const headers = this.#cookie === '' ? {} : { cookie: this.#cookie }
      const sent = request(url, { method, agent, headers }, async (response) => {
        try {
          let text = ''
          for await (const chunk of response) text += chunk
          const cookie = response.headers['set-cookie']?.find((line) => !line.startsWith('follow.'))
          if (cookie) {
            // The id is followed by the time of its last renewal.
            if (cookie.split(/[.;]/)[0] !== this.#cookie.split('.')[0]) this.sessions++
            this.#cookie = cookie.split(';')[0]!
          }
          const { statusCode: status = 0 } = response
          const body = status === 200 ? JSON.parse(text) : { text }
          if (body.views) this.views = body.views
          resolve({ status, pid: Number(response.headers['x-process']), body })
        } catch (error) {
          reject(error)
        }
      })
      sent.on('error', reject).end()
    })
  }
}

export interface LoadAnswer extends Answer {
  readonly sentAt: number
  readonly at: number
}

/** Visitors who each send one request after another. A request without an answer is repeated. */
export const startLoad = (url: string, count: number) => {
  let isOver = false
  const visitors = Array.from({ length: count }, () => new Visitor())
  const answers: LoadAnswer[] = []
  let unanswered = 0
  const ended = visitors.map(async (visitor) => {
    while (!isOver) {
      const sentAt = performance.now()
      await visitor.ask(url).then(
        (answer) => answers.push({ ...answer, sentAt, at: performance.now() }),
        () => unanswered++,
      )
    }
  })
  return {
    visitors,
    answers,
    /** Ends the load. Returns how many requests got no answer. */
    async stop(): Promise<number> {
      isOver = true
      await Promise.all(ended)
      return unanswered
    },
  }
}

export interface Workers extends AsyncDisposable {
  readonly url: string
  /** The running workers that listen. */
  readonly pids: ReadonlySet<number>
  /** The worker or keeper that runs the store. Undefined while that changes hands. */
  owner(): number | undefined
  /** What the workers wrote. */
  output(): string
}

/** The process that has a region's directory open. */
export const ownerOf = (location: string): number => {
  const claims = readdirSync(location).filter((name) => name.startsWith('owner.'))
  const numbers = claims.map((name) => Number(name.slice('owner.'.length)))
  return JSON.parse(readFileSync(join(location, `owner.${Math.max(...numbers)}`), 'utf8')).pid
}

/** Resolves when all workers listen. */
export const startWorkers = async (
  code: string,
  { count = 4, env = {} }: { readonly count?: number; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<Workers> => {
  const directory = await emptyDirectory()
  const app = join(directory, 'app.mjs')
  await writeFile(app, code)
  const primary = fork(PRIMARY, [app, String(count)], {
    cwd: directory,
    env: { ...BARE_ENV, ...env },
    silent: true,
  })
  let output = ''
  for (const stream of [primary.stdout!, primary.stderr!])
    stream.on('data', (chunk) => {
      output += chunk
    })
  const pids = new Set<number>()
  let port = 0
  primary.on('message', (message: { pid: number; port?: number }) => {
    if (message.port === undefined) pids.delete(message.pid)
    else {
      pids.add(message.pid)
      port = message.port
    }
  })
  const closed = once(primary, 'close')
  await until(
    () => {
      if (primary.exitCode !== null) throw new Error(`the primary ended with ${primary.exitCode}: ${output}`)
      return pids.size === count
    },
    () => `${count} workers to listen, and ${pids.size} do; they said: ${output}`,
  )
  return {
    url: `http://localhost:${port}`,
    pids,
    owner: () => tryOrUndefined(() => ownerOf(join(directory, 'data/eu'))),
    output: () => withoutNotice(output),
    async [Symbol.asyncDispose]() {
      primary.kill('SIGKILL')
      await closed
      await rm(directory, { recursive: true, force: true })
    },
  }
}
