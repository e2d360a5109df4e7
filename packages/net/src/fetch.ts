/** The runtime's `fetch`, as a function that can be injected. It also works in edge runtimes, which lack sockets. */

export type Fetch = (url: string, init: RequestInit) => Promise<Response>

/**
 * Calls `fetch` as a global function, because edge runtimes refuse to run it as a method of another object.
 * @example const response = await systemFetch('https://eu.example.net:7401/calls', { method: 'POST', body })
 */
export const systemFetch: Fetch = (url, init) => fetch(url, init)
