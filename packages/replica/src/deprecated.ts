/** Deprecated members of the replica's API. They still work, and warn once each. `Replica` inherits them. */
import type { AnyData, Level, ReadOptions, Session } from '@sojourn/core/internal'
import { SojournError, warnDeprecated } from '@sojourn/core/internal'

/** Imported on demand, because this optional package loads WebAssembly and apps install it only if they need it. */
const EXPORTER: string = '@sojourn/automerge'

export abstract class DeprecatedMembers {
  abstract readonly levels: { readonly read: Level }
  abstract get<T extends object = AnyData>(id: string, options?: ReadOptions): Promise<Session<T> | undefined>

  /** @deprecated Use `levels.read`. */
  get readLevel(): Level {
    warnDeprecated('replica.readLevel', 'replica.levels.read')
    return this.levels.read
  }

  /**
   * @deprecated Use `exportDocument(replica, id)` of @sojourn/automerge, which must be installed.
   * @throws INVALID_OPTION if it is not installed
   */
  async exportDocument(id: string): Promise<Readonly<Record<string, unknown>> | undefined> {
    warnDeprecated('replica.exportDocument(id)', `exportDocument(replica, id) of ${EXPORTER}`)
    const { exportDocument } = await import(EXPORTER).catch((cause: unknown) => {
      throw new SojournError('INVALID_OPTION', `exportDocument needs ${EXPORTER}: npm install ${EXPORTER}`, { cause })
    })
    return exportDocument(this, id)
  }
}
