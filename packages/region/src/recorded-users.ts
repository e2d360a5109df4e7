/**
 * Knows whether the apps of a region record their users, so that a ban from a job or a command cannot succeed while the
 * user stays logged in (`subject-use.ts` of core).
 *
 * The owner of a shard sees the logins, and the new sessions of an app without the option `subject`. It tells the other
 * processes through a metadata entry. One login decides for good, because an app may also make its logins itself.
 */
import { type Call, type EndReceipt, isUser, missingSubjectError, type SharedStorage } from '@sojourn/core/internal'

const USERS_KEY = 'users'

type Users = 'recorded' | 'unrecorded'

export class RecordedUsers {
  readonly #isStored: boolean
  /** What this process has seen. A region in memory has no metadata. */
  #seen: Users | undefined

  /** @param isStored false to leave the metadata alone */
  constructor(isStored: boolean) {
    this.#isStored = isStored
  }

  /** Returns the function that a shard calls. It writes each fact once, and tries again at the next call if that fails. */
  recorderFor({ notes }: SharedStorage): (users: Users) => void {
    const written = new Set<Users>()
    return (users) => {
      if (written.has(users)) return
      written.add(users)
      if (this.#seen !== 'recorded') this.#seen = users
      if (!this.#isStored) return
      const writing = users === 'recorded' ? notes?.write(USERS_KEY, users) : notes?.claim?.(USERS_KEY, users)
      writing?.catch(() => written.delete(users))
    }
  }

  /** True if an app has made sessions without the option `subject`, and none has ever recorded a user. */
  async areUnrecorded({ notes }: SharedStorage): Promise<boolean> {
    if (this.#seen === 'recorded') return false
    const stored = this.#isStored ? await notes?.read(USERS_KEY) : undefined
    return (stored ?? this.#seen) === 'unrecorded'
  }

  /**
   * Checks the result of an `endSubject`. Its cutoff stays stored, and ends the user's sessions once the app has `subject`.
   * @throws INVALID_OPTION if it has ended nothing, and no app has ever recorded a user
   */
  async review({ subject }: Call, ending: unknown, storage: SharedStorage): Promise<EndReceipt> {
    const receipt = (await ending) as EndReceipt
    if (receipt.ended === 0 && isUser(subject) && (await this.areUnrecorded(storage))) throw missingSubjectError()
    return receipt
  }
}
