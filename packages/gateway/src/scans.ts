/** Answers lists page by page: all sessions, or those of a subject. */
import type { SessionApi } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { type ClientRequest, encodeData, type PageAnswer, type SubjectPageAnswer } from '@sojourn/wire'
import { shownAuth } from './answers.js'
import type { ConnectionQuota } from './connection-quota.js'

const MAX_PAGE_SESSIONS = 256
const TARGET_PAGE_BYTES = 64 * 1024
/** The size of a usual row. */
const SUBJECT_ROW_BYTES = 256

export type ScanRequest = Extract<ClientRequest, { type: 'scan' | 'step' | 'sessionsOf' | 'stepOf' }>

type Row = PageAnswer['sessions'][number]
type SubjectRow = SubjectPageAnswer['sessions'][number]

interface Scan {
  /** The request for its further pages. A scan of all sessions needs a higher scope than one of a subject. */
  readonly step: 'step' | 'stepOf'
  readonly iterator: AsyncIterator<Row | SubjectRow>
  /** True while a page is being read. */
  isBusy: boolean
  /** True if it is to end after the current page. */
  isLeft: boolean
}

async function* allOf(sessions: SessionApi): AsyncGenerator<Row> {
  for await (const { key, data, createdAt, expiresAt } of sessions.sessions())
    yield { key, createdAt, expiresAt, data: encodeData(data) }
}

async function* ofSubject(sessions: SessionApi, subject: string, isTimed: boolean): AsyncGenerator<SubjectRow> {
  for await (const { handle, createdAt, lastUsedAt, expiresAt, ...more } of sessions.sessionsOf(subject)) {
    const { device, auth, region, loggedInAt } = more
    const shown = { device, auth: auth && shownAuth(auth), region, loggedInAt: isTimed ? loggedInAt : undefined }
    yield { handle, createdAt, lastUsedAt, expiresAt, more: shown }
  }
}

/** The scans of one connection. Each continues when its client requests the next page. */
export class Scans {
  readonly #sessions: SessionApi
  readonly #holdings: Pick<ConnectionQuota, 'scan' | 'scanned'>
  readonly #isTimed: boolean
  readonly #scans = new Map<number, Scan>()

  /** @param isTimed the client has the capability `loginTimes` */
  constructor(sessions: SessionApi, holdings: Pick<ConnectionQuota, 'scan' | 'scanned'>, isTimed: boolean) {
    this.#sessions = sessions
    this.#isTimed = isTimed
    this.#holdings = holdings
  }

  /** Answers with a page. @throws OVERLOADED, FRAME_UNEXPECTED, and the errors of the session API */
  answer(request: ScanRequest): Promise<PageAnswer | SubjectPageAnswer> {
    const { type, number } = request
    switch (type) {
      case 'scan':
        return this.#begin(number, 'step', allOf(this.#sessions))
      case 'sessionsOf':
        return this.#begin(number, 'stepOf', ofSubject(this.#sessions, request.subject, this.#isTimed))
      default:
        return this.#page(request.scan, type, number)
    }
  }

  async #begin(number: number, step: Scan['step'], iterator: Scan['iterator']) {
    this.#holdings.scan()
    this.#scans.set(number, { step, iterator, isBusy: false, isLeft: false })
    return this.#page(number, step, number)
  }

  async #page(number: number, step: Scan['step'], asked: number): Promise<PageAnswer | SubjectPageAnswer> {
    const scan = this.#scans.get(number)
    if (scan === undefined || scan.isBusy || scan.step !== step)
      throw new SojournError(
        'FRAME_UNEXPECTED',
        scan?.isBusy ? 'the server is still reading a page of this scan' : 'the connection has no such scan',
      )
    scan.isBusy = true
    const page: (Row | SubjectRow)[] = []
    try {
      let bytes = 0
      while (page.length < MAX_PAGE_SESSIONS && bytes < TARGET_PAGE_BYTES && !scan.isLeft) {
        const next = await scan.iterator.next()
        if (next.done) {
          scan.isLeft = true
          break
        }
        bytes += 'data' in next.value ? next.value.data.length : SUBJECT_ROW_BYTES
        page.push(next.value)
      }
      const answer = { number: asked, sessions: page, isLast: scan.isLeft }
      return step === 'step'
        ? ({ type: 'page', ...answer } as PageAnswer)
        : ({ type: 'pageOf', ...answer } as SubjectPageAnswer)
    } catch (error) {
      scan.isLeft = true
      throw error
    } finally {
      scan.isBusy = false
      if (scan.isLeft) this.leave(number)
    }
  }

  leave(number: number): void {
    const scan = this.#scans.get(number)
    if (scan === undefined) return
    scan.isLeft = true
    if (scan.isBusy) return
    this.#scans.delete(number)
    this.#holdings.scanned()
    scan.iterator.return?.()?.catch(() => {})
  }

  leaveAll(): void {
    for (const number of [...this.#scans.keys()]) this.leave(number)
  }
}
