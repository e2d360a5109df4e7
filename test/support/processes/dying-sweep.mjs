// A region whose process can kill itself in the middle of a sweep. Give it to `startMember` as the module.
import { openRegion as openRealRegion } from '@sojourn/region'
import { Level } from 'level'

const BODY_PREFIX = 0x62
let batchesLeft = Number.POSITIVE_INFINITY

const { batch } = Level.prototype
Level.prototype.batch = function (writes, options) {
  const writing = batch.call(this, writes, options)
  if (writes.some(({ type, key }) => type === 'del' && key[0] === BODY_PREFIX)) batchesLeft--
  // LevelDB's thread is writing the batch now.
  if (batchesLeft === 0) process.kill(process.pid, 'SIGKILL')
  return writing
}

/** @param options has `diesAtBatch`, the number of the sweep's batch during which the process dies */
export const openRegion = ({ diesAtBatch, ...options }) => {
  batchesLeft = diesAtBatch
  return openRealRegion(options)
}
