/** Small apps around real libraries for logins, CSRF tokens and messages. They know nothing of their session store. */
import { createRequire } from 'node:module'
import type { AnyData } from '@sojourn/core'
import type { Express } from 'express'
import { claimsOf, type Provider } from './provider.ts'

export type State = 'visitor' | 'user' | 'expired token'

/** A response, as far as the user can tell. */
export interface Answer {
  readonly status: number
  readonly location: string | null
  /** The CSRF token of its form, the messages that it shows, and the user whom it greets. */
  readonly token?: string
  readonly messages?: readonly string[]
  readonly user?: string
}

/** Sends a request such as `POST /login`, with the token of the latest form, or with the state of the latest redirect. */
export type Send = (route: string) => Promise<Answer>

export interface App {
  /** The routes that overlap. Those with `login`, `callback` or `logout` in their path log the user in or out. */
  readonly routes: readonly string[]
  /** The requests that lead a new browser to each state. */
  readonly states: { readonly [state in State]?: readonly string[] }
  /** True if each request sets `lastSeen`. The long run tries every app with and without that. */
  readonly hasIdleCheck: boolean
  subject(session: AnyData): string | undefined
  /** Adds those routes, `GET /me`, and a `POST /comment` that leaves a message. */
  mount(app: Express): void
}

type Handler = (request: AnyData, response: AnyData, next: AnyData) => unknown

/** @param libraries the folder in which the libraries are installed */
export const appsWith = (libraries: string, provider: Provider): Record<string, App> => {
  const library = createRequire(`${libraries}/`)
  const own = createRequire(import.meta.url)
  const flash = own('connect-flash')

  const newPassport = (strategy: object) => {
    const passport = new (own('passport').Passport)().use(strategy)
    passport.serializeUser((user: string, done: AnyData) => done(null, user))
    passport.deserializeUser((user: string, done: AnyData) => done(null, user))
    return passport
  }
  const me: Handler = (request, response) => response.json({ user: request.user })
  const page: Handler = (request, response) =>
    response.json({ token: request.csrfToken?.(), messages: request.flash('info') })
  const comment: Handler = (request, response) => {
    request.flash('info', 'Thanks')
    request.session.save((error: Error) => {
      if (error) throw Object.assign(error, { response })
      response.redirect('/page')
    })
  }
  const logOut: Handler = (request, response, next) =>
    request.logout((error: unknown) => (error ? next(error) : response.redirect('/page')))
  /** Remembers the page for a visitor, and forgets it once the user has arrived. */
  const account: Handler = ({ user, session }, response) => {
    if (user) delete session.returnTo
    else session.returnTo = '/account'
    response.json({})
  }

  return {
    'Passport with a password, and csrf-sync': {
      routes: ['GET /page', 'GET /account', 'POST /comment', 'POST /login', 'POST /logout', 'GET /logout'],
      states: {
        visitor: ['GET /account', 'GET /page'],
        user: ['GET /page', 'POST /login', 'GET /page', 'POST /comment'],
      },
      hasIdleCheck: true,
      subject: (session) => session.passport?.user,
      mount(app) {
        const Strategy = own('passport-local')
        const passport = newPassport(new Strategy((name: string, _: string, done: AnyData) => done(null, name)))
        app.use(flash(), passport.session(), library('csrf-sync').csrfSync().csrfSynchronisedProtection)
        app.get('/me', me).get('/page', page).get('/account', account).post('/comment', comment).all('/logout', logOut)
        app.post('/login', passport.authenticate('local', { successRedirect: '/page' }))
      },
    },

    'Passport with OAuth, and lusca': {
      routes: ['GET /page', 'GET /account', 'POST /comment', 'GET /start', 'GET /callback', 'GET /logout'],
      states: {
        visitor: ['GET /page', 'GET /start'],
        user: ['GET /start', 'GET /callback', 'GET /page', 'POST /comment', 'GET /start'],
      },
      hasIdleCheck: false,
      subject: (session) => session.passport?.user,
      mount(app) {
        const { url } = provider
        const client = { authorizationURL: url, tokenURL: url, callbackURL: '/callback', clientID: 'shop', state: true }
        const Strategy = library('passport-oauth2')
        const passport = newPassport(
          new Strategy(client, (_access: string, _refresh: string, _: object, done: AnyData) => done(null, 'ada')),
        )
        app.use(flash(), passport.session(), library('lusca').csrf())
        app.get('/me', me).get('/page', page).get('/account', account).post('/comment', comment).get('/logout', logOut)
        app.get(['/start', '/callback'], passport.authenticate('oauth2', { successRedirect: '/page' }))
      },
    },

    'a user field, and csurf': {
      routes: [
        'GET /page',
        'GET /account',
        'POST /comment',
        'POST /dismiss',
        'POST /login',
        'POST /logout',
        'GET /logout',
      ],
      states: {
        visitor: ['GET /account', 'GET /page'],
        user: ['GET /account', 'GET /page', 'POST /login', 'GET /page', 'POST /comment'],
      },
      hasIdleCheck: true,
      subject: (session) => session.user?.name,
      mount(app) {
        const change =
          (edit: (session: AnyData) => unknown): Handler =>
          ({ session }, response) => {
            edit(session)
            response.redirect('/page')
          }
        const findUser: Handler = (request, _, next) => {
          request.user = request.session.user?.name
          next()
        }
        app.use(flash(), findUser, library('csurf')())
        app.get('/me', me).get('/page', page).get('/account', account).post('/comment', comment)
        app.post(
          '/dismiss',
          change((session) => Object.assign(session, { showsBanner: false })),
        )
        app.post(
          '/login',
          change((session) => Object.assign(session, { user: { name: 'ada' }, showsBanner: true })),
        )
        app.all(
          '/logout',
          change((session) => delete session.user),
        )
      },
    },

    'keycloak-connect': {
      routes: ['GET /page', 'GET /private', 'POST /comment', 'GET /callback?auth_callback=1', 'GET /logout'],
      states: {
        visitor: ['GET /private'],
        user: ['GET /private', 'GET /callback?auth_callback=1', 'POST /comment'],
        'expired token': ['GET /private', 'GET /callback?auth_callback=1', 'POST /comment'],
      },
      hasIdleCheck: false,
      subject: (session) => session['keycloak-token'] && claimsOf(JSON.parse(session['keycloak-token']).id_token).sub,
      mount(app) {
        // Only the library's tokens follow the provider's time, so that no session expires.
        library('keycloak-connect/middleware/auth-utils/token').prototype.isExpired = function (this: AnyData) {
          return this.content.exp < provider.now
        }
        const realm = { realm: 'shop', resource: 'shop', serverUrl: provider.url, realmPublicKey: provider.publicKey }
        const keycloak = new (library('keycloak-connect'))({ store: {} }, realm)
        const greet: Handler = ({ kauth }, response) => response.json({ user: kauth.grant?.id_token.content.sub })
        app.use(flash(), keycloak.middleware())
        app.get('/me', greet).get('/page', page).get('/private', keycloak.protect(), greet).post('/comment', comment)
      },
    },
  }
}
