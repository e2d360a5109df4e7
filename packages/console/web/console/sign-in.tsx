/**
 * The sign-in of the console. It asks for a token, or redeems the one-time link of `sojourn console`, and renders the
 * console only while the browser is signed in.
 */
import type { ConsoleUser } from '@sojourn/wire'
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { request, SIGNED_OUT } from './api.js'
import { onFields, useTask } from './hooks.js'
import { Failure } from './parts/blocks.js'

/** Returns the signed-in user. `isByLink` is set for the console of `sojourn console`, which accepts no tokens. */
const currentUser = async (): Promise<{ user?: ConsoleUser; isByLink?: true }> => (await request('user')).json()

/** Signs in with the code in the URL, if there is one, and removes it from the address bar. Returns the failure. */
const followLink = async (): Promise<Error | undefined> => {
  const [, code] = /^#sign-in=(.*)/.exec(location.hash) ?? []
  if (code === undefined) return undefined
  history.replaceState(null, '', location.pathname)
  try {
    await request('sign-in', { method: 'POST', headers: { authorization: `Bearer ${code}` } })
    return undefined
  } catch (error) {
    if ((error as Error).name !== 'TOKEN_REFUSED') return error as Error
    return new Error('this link was refused: it has been used, is incomplete, or is from an earlier start')
  }
}

const signIn = async (token: string): Promise<ConsoleUser> => {
  if (!/^[!-~¡-ÿ]+$/.test(token)) throw new Error('this is not a token: it has spaces or special characters')
  await request('sign-in', { method: 'POST', headers: { authorization: `Bearer ${token}` } }).catch((error: Error) => {
    if (/^[\w.-]+:(read|write|admin):/.test(token)) error.message += '. Enter only the last part of name:scope:token'
    throw error
  })
  const { user } = await currentUser()
  if (user) return user
  throw new Error(
    'the token is valid, but the sign-in was not kept. Allow cookies, use HTTPS in Safari, and make a load balancer send each browser to one server',
  )
}

const SignInForm = ({ hasEnded, done }: { hasEnded: boolean; done: (user: ConsoleUser) => void }) => {
  const [{ isBusy, error }, run] = useTask<void>()
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => {
    document.title = 'Sign in · Sojourn'
    input.current?.focus()
    if (error) input.current?.select()
  }, [error])
  return (
    <form class="stack" method="post" onSubmit={onFields(({ token }) => run(() => signIn(token!.trim()).then(done)))}>
      {hasEnded && (
        <p class="notice" role="status">
          Your sign-in has ended. Sign in again to continue.
        </p>
      )}
      <label>
        Token
        <input ref={input} name="token" type="password" autocomplete="off" required aria-describedby="scopes" />
      </label>
      <Failure error={error} />
      <button type="submit" class="primary" aria-disabled={isBusy}>
        Sign in
      </button>
      <p id="scopes" class="muted small">
        A read token shows the state of the cluster. An admin token can also find and end sessions.
      </p>
    </form>
  )
}

export const SignInGate = ({
  children,
}: {
  children: (user: ConsoleUser, signOut: () => Promise<void>) => ComponentChildren
}) => {
  const [state, setState] = useState<ConsoleUser | 'checking' | 'out' | 'ended'>(isSecureContext ? 'checking' : 'out')
  const [isByLink, setByLink] = useState(false)
  const [linkError, setLinkError] = useState<Error>()
  useEffect(() => {
    const enter = async () => {
      const failure = await followLink()
      const { user, isByLink = false } = await currentUser()
      // A browser that has used the link before is still signed in, so the refusal does not matter to it.
      setLinkError(user ? undefined : failure)
      setByLink(isByLink)
      return user ?? 'out'
    }
    const check = () => enter().then(setState, () => setState('out'))
    if (isSecureContext) void check()
    // Opening a new link in the same tab changes only the hash, and does not reload the page.
    addEventListener('hashchange', () => location.hash.startsWith('#sign-in=') && check())
    addEventListener(SIGNED_OUT, () => setState((now) => (typeof now === 'object' ? 'ended' : now)))
  }, [])
  if (state === 'checking') return null
  if (typeof state === 'object')
    return children(state, () => request('sign-out', { method: 'POST' }).then(() => setState('out')))
  return (
    <main class="sign-in stack">
      <p class="brand">Sojourn</p>
      <div class="card stack">
        <h1>Sign in to the console</h1>
        <Failure error={linkError} />
        {isByLink ? (
          <p class="notice">
            Open the link that <code>sojourn console</code> has printed. It signs in once, so start the command again
            for another one.
          </p>
        ) : isSecureContext ? (
          <SignInForm hasEnded={state === 'ended'} done={setState} />
        ) : (
          <p class="notice warn">
            This connection is not encrypted, so others could read your token. Set <code>admin.tls</code> and use HTTPS,
            or forward the admin port to localhost.
          </p>
        )}
      </div>
      <p class="muted small">
        New to Sojourn? <a href="../demo/">Try the demo</a>. It needs no token.
      </p>
    </main>
  )
}
