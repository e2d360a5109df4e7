/** Watches the messages between regions in virtual time, to check that idle regions fall silent. */
import assert from 'node:assert/strict'
import { type ConnectionHandler, DEFAULT_LIMITS, type Transport } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { decodeMessage } from '@sojourn/wire'
import type { WorldTime } from '../../../packages/sim/src/machine/time.js'

/**
 * The heartbeats after which settled regions are silent. The last message is the single `vouch` of a new link, whose
 * five steps each wait for a heartbeat (`vouching.ts`): the relay sends one to the third region, gets its echo, notes
 * that, gets a later one from the third region, and vouches.
 */
const SETTLING_HEARTBEATS = 5
/** The time for the commits that follow a call in the background: a logout everywhere ends its sessions one by one. */
const BACKGROUND_MS = 100

export class TrafficWatch {
  /** The types of the messages that have arrived. Undefined while nobody watches. */
  #types: Set<string> | undefined

  /** The option `wrapTransport` of the regions. */
  readonly wrap = (transport: Transport): Transport => ({
    dial: (url, handler, options) => transport.dial(url, this.#watching(handler), options),
    listen: (at, accept, options) => transport.listen(at, (connection) => this.#watching(accept(connection)), options),
  })

  #watching(handler: ConnectionHandler): ConnectionHandler {
    return {
      received: (frame) => {
        this.#types?.add(decodeMessage(frame, DEFAULT_LIMITS.maxFrameBytes).type)
        handler.received(frame)
      },
      opened: () => handler.opened(),
      drained: () => handler.drained(),
      closed: (...reasons) => handler.closed(...reasons),
    }
  }

  /** Returns the types of the messages that arrive while `run` runs. */
  async typesDuring(run: () => Promise<unknown>): Promise<string[]> {
    const types = new Set<string>()
    this.#types = types
    await run()
    this.#types = undefined
    return [...types]
  }

  /** Checks that settled regions make no further commit, and soon send nothing but heartbeats. */
  async expectSilence(regions: readonly Replica[], time: WorldTime, heartbeatMs: number): Promise<void> {
    const heads = () => regions.map(({ region, runtime }) => `${region} ${runtime.store.committed}`)
    await time.sleep(BACKGROUND_MS)
    const settledHeads = heads()
    await time.sleep(SETTLING_HEARTBEATS * heartbeatMs)
    assert.deepEqual(heads(), settledHeads, 'idle regions still commit')
    const types = (await this.typesDuring(() => time.sleep(heartbeatMs))).filter((type) => type !== 'heartbeat')
    assert.deepEqual(types, [], `idle regions still send ${types.join(', ')}`)
  }
}
