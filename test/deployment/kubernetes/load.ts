/**
 * The checking load, which runs in a pod: `node load.ts shop|app URL`. Users log in, fill carts
 * and log out, half of them with a new connection for each request. Each line of input gets a report of the time since
 * the previous one, and the end of the input ends the load.
 */
import { Agent, request } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'

export interface Report {
  answered: number
  /** Requests whose outcome is unknown: the code of a network error, or the status and the body. */
  failures: string[]
  /** Answers that show a lost change, a lost login or an undone logout. */
  violations: string[]
}

const USERS = 8
const THINK_MS = 200
const TIMEOUT_MS = 20_000
const MAX_CART = 6
const MAX_DEAD_COOKIES = 500

const [kind, url = ''] = process.argv.slice(2)
const newReport = (): Report => ({ answered: 0, failures: [], violations: [] })
let report = newReport()
const deadCookies: string[] = []

interface Answer {
  readonly user: string | null
  readonly cart: readonly string[]
  readonly cookie: string | undefined
}

/** Resolves with undefined if the request fails. The shop answers 401 without a login, and shows its cart as an object. */
const send = (agent: Agent, method: string, path: string, cookie = '', body?: object) =>
  new Promise<Answer>((resolve, reject) => {
    const headers = { cookie, 'sec-fetch-site': 'same-origin', 'content-type': 'application/json' }
    request(url + path, { agent, method, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
      const parse = (json: string): Answer => {
        if (response.statusCode !== 200 && response.statusCode !== 401)
          throw new Error(`status ${response.statusCode} ${json.replace(/\s+/g, ' ').slice(0, 300)}`)
        const { user = null, cart = [] } = JSON.parse(json)
        const cookie = response.headers['set-cookie']?.[0]?.split(';')[0]
        return { user, cart: Array.isArray(cart) ? cart : Object.keys(cart), cookie }
      }
      text(response).then(parse).then(resolve, reject)
    })
      .on('error', reject)
      .end(body && JSON.stringify(body))
  }).then(
    (answer) => {
      report.answered++
      return answer
    },
    ({ code, message }: NodeJS.ErrnoException) => void report.failures.push(code ?? message),
  )

/** One user's visit. An item whose request has failed is left out of the checks. */
const visit = async (agent: Agent, user: string, steps: number): Promise<void> => {
  const login = await send(agent, 'POST', kind === 'shop' ? `/login?user=${user}` : '/login', '', { user })
  if (login === undefined) return
  const { cookie } = login
  const [added, removed]: [string[], string[]] = [[], []]
  for (let step = 0; step < steps; step++) {
    const oldest = added.length >= MAX_CART ? added.shift() : undefined
    const item = oldest ?? `item-${step}`
    if (await send(agent, oldest ? 'DELETE' : 'POST', `/cart/${item}`, cookie)) (oldest ? removed : added).push(item)
    const shown = await send(agent, 'GET', '/', cookie)
    if (shown && shown.user !== user) return void report.violations.push(`${user} is shown as ${shown.user}`)
    const wrong = shown && [
      ...added.filter((each) => !shown.cart.includes(each)),
      ...removed.filter((each) => shown.cart.includes(each)),
    ]
    if (wrong?.length) return void report.violations.push(`${user} has lost a change of ${wrong}`)
    await checkDead(agent, deadCookies[Math.floor(Math.random() * deadCookies.length)])
    await pause(Math.random() * 2 * THINK_MS)
  }
  if (!(await send(agent, 'POST', '/logout', cookie))) return
  deadCookies[Math.min(deadCookies.length, Math.floor(Math.random() * MAX_DEAD_COOKIES))] = cookie!
  await checkDead(agent, cookie)
}

const checkDead = async (agent: Agent, cookie: string | undefined): Promise<void> => {
  const shown = cookie === undefined ? undefined : await send(agent, 'GET', '/', cookie)
  if (shown?.user) report.violations.push(`the logout of ${shown.user} is undone`)
}

/** A quarter of the users stay logged in through all events. */
const browse = async (number: number): Promise<never> => {
  const agent = new Agent({ keepAlive: number % 2 === 0 })
  for (let count = 0; ; count++) {
    await visit(agent, `user-${process.pid}-${number}-${count}`, number < USERS / 4 ? Infinity : 10)
    await pause(THINK_MS)
  }
}

for (let number = 0; number < USERS; number++) void browse(number)
for await (const _ of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(report))
  report = newReport()
}
process.exit()
