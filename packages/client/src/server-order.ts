/**
 * The order in which a client prefers its servers, as one pure function for both transports. It drops no
 * address, so a client never refuses the last server that answers.
 *
 * It prefers the nearest server that has the writes of the current one, and is not *impaired*. Servers judge themselves
 * (`shard-probe.ts` of the replica), so all clients agree. A server is not impaired merely because it has no links: in
 * a plain partition, its clients would leave their latest logins and logouts behind.
 */

/**
 * The states in which a client can find a server, the best first:
 * - `fit`: it is not impaired, and has the writes of the current server, as far as it can say.
 * - `unknown`: it was not asked, or has refused the connection. Trying it costs little.
 * - `lagging`: it lacks writes of the current server.
 * - `impaired`: it is unready or full, has started empty and alone, or cannot meet its default levels.
 * - `silent`: it has not answered, so trying it costs seconds.
 */
const STATES = ['fit', 'unknown', 'lagging', 'impaired', 'silent'] as const
export type ServerState = (typeof STATES)[number]

/**
 * Orders addresses by their state. Of several fit servers, the nearest comes first. In any other tie, the current one
 * does, because it has the client's writes.
 * @param addresses the nearest first
 */
export const orderServers = <A>(
  addresses: readonly A[],
  states: ReadonlyMap<A, ServerState>,
  current: A | undefined,
): A[] => {
  const rankOf = (address: A) => STATES.indexOf(states.get(address) ?? 'unknown')
  const winsTie = (address: A) => Number(address === current && states.get(address) !== 'fit')
  return [...addresses].sort((a, b) => rankOf(a) - rankOf(b) || winsTie(b) - winsTie(a))
}
