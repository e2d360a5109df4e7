/** Explains an incomplete comparison of regions, for `sojourn verify` and the console. */
import type { AdminAnswer } from './admin.js'

/** Says which records were neither proved equal nor found to differ. Undefined if there are none. */
export const incompleteText = ({ moving, unexamined = 0 }: AdminAnswer<'verify'>): string | undefined => {
  const records = moving === 1 ? '1 record kept changing, and was' : `${moving} records kept changing, and were`
  const reasons = [
    ...(moving > 0 ? [`${records} never the same in all regions`] : []),
    ...(unexamined > 0 ? [`too many records differ to examine ${unexamined} more slices of the keys`] : []),
  ]
  return reasons.length === 0 ? undefined : `The comparison is incomplete: ${reasons.join('; ')}`
}
