/** Carries in the options of `replace` which objects the caller has assigned, and where its elements came from. */
import { assignedAt, type IsAssigned, type Lineage } from '../crdt/document/identity.js'
import type { Pointer } from '../crdt/document/pointer.js'
import { addContext, contextOf } from './call-context.js'

const NOTHING_ASSIGNED = assignedAt(new Set())

/** Builds the {@link IsAssigned} for `replace`, from its `assigned` option and the elements shared with the base. */
export const assignedFor = (options: { readonly assigned?: readonly Pointer[] | undefined } = {}): IsAssigned => {
  const clientOrigins = contextOf(options).origins
  return clientOrigins || options.assigned?.length
    ? assignedAt(new Set(options.assigned), clientOrigins)
    : NOTHING_ASSIGNED
}

/** Adds these results to new options of `replace`, in place, so that {@link assignedFor} gives them again. */
export const addLineage = <O extends object>(options: O, { assigned, origins }: Lineage): O => {
  const lineageOptions: { assigned?: readonly Pointer[] } = options
  lineageOptions.assigned = assigned
  return addContext(options, { origins })
}
