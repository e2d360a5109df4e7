/** Reads from the roster which processes want the region to move. Each process decides alone, from the same roster. */
import type { Member } from '@sojourn/core/internal'
import { desiredLayoutOf, fingerprintsIn, withoutFingerprints } from '../shards/fingerprints.js'

export interface DesiredStates {
  /** True if any member is a sign that the region moves, or has moved. */
  readonly isAnyoneMoving: boolean
  /** The number of shards that the moving processes want; undefined if only commands are such signs. */
  readonly shards: number | undefined
  /** The reasons why the move cannot begin. */
  readonly disagreements: string[]
  readonly apps: readonly Member[]
  /** Those that can follow a move. They never delay it. */
  readonly commands: readonly Member[]
}

/**
 * @param members with their marks
 * @param count the present number of shards
 */
export const desiredStatesIn = (members: readonly Member[], count: number): DesiredStates => {
  const all = members.map((member) => {
    const wish = desiredLayoutOf(member)
    const shards = Math.max(count, wish?.shards ?? count)
    const isMoving = wish?.isLeaving === true || shards > count
    const isApp = fingerprintsIn(member)?.role !== 'command'
    return { member: withoutFingerprints(member), wish, shards, isMoving, isApp }
  })
  const apps = all.filter(({ isApp }) => isApp)
  const first = apps.find(({ isMoving }) => isMoving)
  const disagreements = apps.flatMap(({ member: { id }, wish, shards, isMoving }) => {
    if (wish === undefined) return `process ${id} runs an earlier version`
    if (!isMoving) return `process ${id} has not been restarted with the new options`
    const isSame = shards === first!.shards && wish.isLeaving === first!.wish!.isLeaving
    return isSame ? [] : `processes ${first!.member.id} and ${id} differ in shards or movedFrom`
  })
  return {
    isAnyoneMoving: all.some(({ isMoving }) => isMoving),
    shards: first?.shards,
    disagreements,
    apps: apps.map(({ member }) => member),
    commands: all.flatMap(({ member, wish, isApp, isMoving }) => (wish && !isApp && !isMoving ? member : [])),
  }
}
