/** The entry point of the web console. It renders the sign-in form, and then the console's pages. */
import '../shared/theme.css'
import './console.css'
import { render } from 'preact'
import { Shell } from './shell.js'
import { SignInGate } from './sign-in.js'

render(
  <SignInGate>{(user, signOut) => <Shell key={user.name} user={user} signOut={signOut} />}</SignInGate>,
  document.getElementById('app')!,
)
