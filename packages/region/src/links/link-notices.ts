/**
 * Tells an app's operator about a link that stays down or behind. A region keeps serving then, so nothing else would
 * show it. Each such period is printed once, after a minute, and so is its end.
 */
import { type Clock, quoted, Task } from '@sojourn/core/internal'
import type { LinkStatus } from '@sojourn/wire'

const NOTICE_AFTER_MS = 60_000
const CHECK_INTERVAL_MS = 5_000

export interface LinkNoticeOptions {
  readonly clock: Clock
  /** Returns the links of this process by peer, those of all its shards combined. */
  readonly links: () => { readonly [peer: string]: LinkStatus }
  readonly print: (text: string) => void
}

export class LinkNotices {
  readonly #options: LinkNoticeOptions
  readonly #task: Task
  /** The peers whose link is not live, and since when (monotonic). */
  readonly #troubles = new Map<string, { readonly since: number; isPrinted: boolean }>()

  constructor(options: LinkNoticeOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Call it when a link or a shard has changed. The links are then checked until all are live. */
  readonly watch = (): void => {
    if (this.#task.timer === undefined) this.#task.after(CHECK_INTERVAL_MS, () => this.#check())
  }

  /** Prints a notice for each link that has been in trouble for a minute, or that has recovered after such a notice. */
  #check(): void {
    const { clock, print } = this.#options
    const links = this.#options.links()
    const now = clock.monotonic()
    for (const peer of this.#troubles.keys()) if (!Object.hasOwn(links, peer)) this.#troubles.delete(peer)
    for (const [peer, link] of Object.entries(links)) {
      const trouble = this.#troubles.get(peer) ?? { since: now - CHECK_INTERVAL_MS, isPrinted: false }
      const seconds = Math.round((now - trouble.since) / 1_000)
      if (link.state === 'live') {
        this.#troubles.delete(peer)
        if (trouble.isPrinted) print(`the link to ${quoted(peer)} is level again, after ${seconds} s`)
        continue
      }
      this.#troubles.set(peer, trouble)
      if (trouble.isPrinted || now - trouble.since < NOTICE_AFTER_MS) continue
      trouble.isPrinted = true
      print(`the link to ${quoted(peer)} has been down or behind for ${seconds} s. ${describe(link)}`)
    }
    if (this.#troubles.size > 0) this.watch()
  }

  close(): void {
    void this.#task.close()
  }
}

/** Says how much waits on a link, and what the operator can do. */
const describe = ({ state, lastError, unackedBytes = 0, toReceiveBytes = 0 }: LinkStatus): string => {
  const megabytes = (bytes: number) => `${(bytes / 1e6).toFixed(1)} MB`
  const toSend = `${megabytes(unackedBytes)} wait to be sent`
  const cause = lastError === undefined ? 'the peer has not dialed' : lastError.reason
  return state === 'down'
    ? `It is down (${cause}), and ${toSend}. Logouts do not cross it. Run \`sojourn status\``
    : `${toSend}, and ${megabytes(toReceiveBytes)} to be received. Logouts go first. If these do not fall, the link needs more bandwidth`
}
