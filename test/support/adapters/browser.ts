/** Sends requests like a browser: with the received cookies, regardless of the port. */
export class Browser {
  readonly #cookies = new Map<string, string>()

  /** Another browser with the same cookies. */
  copy(): Browser {
    const copy = new Browser()
    for (const [name, value] of this.#cookies) copy.#cookies.set(name, value)
    return copy
  }

  /** @param body sent as JSON, unless it is a form */
  async request(
    method: string,
    url: string,
    body?: object,
    more: Record<string, string> = {},
    redirect: 'follow' | 'manual' = 'follow',
  ): Promise<Response> {
    const cookie = [...this.#cookies].map(([name, value]) => `${name}=${value}`).join('; ')
    const isJson = body && !(body instanceof FormData || body instanceof URLSearchParams)
    // A test that gives an Origin also decides what the browser says about the site.
    const site = Object.keys(more).some((name) => /^(?:origin|sec-fetch-site)$/i.test(name)) ? undefined : 'same-origin'
    const headers = {
      ...(site && { 'sec-fetch-site': site }),
      ...more,
      ...(cookie && { cookie }),
      ...(isJson && { 'content-type': 'application/json' }),
    }
    const response = await fetch(url, {
      method,
      headers,
      redirect,
      ...(body && { body: isJson ? JSON.stringify(body) : body }),
    })
    for (const set of response.headers.getSetCookie()) {
      const [pair = ''] = set.split(';')
      const at = pair.indexOf('=')
      this.#cookies.set(pair.slice(0, at), pair.slice(at + 1))
    }
    return response
  }

  /** The body of a successful response. */
  // biome-ignore lint/suspicious/noExplicitAny: what an answer holds is what the test checks.
  async json(method: string, url: string, body?: object): Promise<any> {
    const response = await this.request(method, url, body)
    const text = await response.text()
    if (!response.ok) throw new Error(`${method} ${url}: ${response.status} ${text}`)
    return JSON.parse(text)
  }
}

/** The `name=value` of each cookie that a response sets. */
export const pairsOf = (response: Response) => response.headers.getSetCookie().map((line) => line.split(';')[0]!)

/** The first cookie that a response sets, or an empty string. */
export const cookieOf = (response: Response) => pairsOf(response)[0] ?? ''
