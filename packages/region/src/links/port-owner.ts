/** Finds out if another process of the region has the port of links, or a program that does not belong to it. */
import { hostname } from 'node:os'
import { type Clock, type Member, SojournError, sleep } from '@sojourn/core/internal'
import { jsonIn } from '@sojourn/net'
import type { AnswerRequest } from '../routing/process-requests.js'

/** How long another process may take to answer. Milliseconds. */
const ANSWER_MS = 1_000

interface PortRequest {
  readonly linkPort: number
  readonly machine: string
}

const noAnswer: AnswerRequest = () => {
  throw new SojournError('UNAVAILABLE', 'this process of the region answers no requests')
}

/**
 * Answers other processes that ask for the port.
 * @param hasPort returns true if this process listens on it
 * @param others answers all other requests
 */
export const answeringPort = (hasPort: (port: number) => boolean, others = noAnswer): AnswerRequest =>
  async function* (request) {
    const { linkPort, machine } = request as Partial<PortRequest>
    if (linkPort === undefined) yield* others(request)
    else yield Buffer.from(JSON.stringify(machine === hostname() && hasPort(linkPort)))
  }

/** True if one of the processes listens on the port of this machine, or does not answer. */
export const havePort = async (
  processes: readonly Member[],
  linkPort: number,
  ask: (process: Member, request: PortRequest) => AsyncIterable<Uint8Array>,
  clock: Clock,
): Promise<boolean> => {
  const isOwner = async (process: Member): Promise<boolean> => {
    for await (const part of ask(process, { linkPort, machine: hostname() }))
      return jsonIn(Buffer.from(part).toString()) !== false
    return true
  }
  const late = sleep(clock, ANSWER_MS).then(() => true)
  const answers = processes.map((process) => Promise.race([isOwner(process).catch(() => true), late]))
  return (await Promise.all(answers)).includes(true)
}
