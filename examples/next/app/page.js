import { formatPrice, linesOf, PRODUCTS, totalOf } from '../catalog.js'
import { getSession } from '../sessions.js'
import { add, remove } from './actions.js'

// The page waits for the session. Parts in <Suspense> would be streamed, and need JavaScript to appear.
export const instant = false

// These forms load a new page, so the browser's router keeps nothing of the previous user.
const Account = async () => {
  const { user } = await getSession()
  if (user === undefined)
    return (
      <form className="row" method="post" action="/login">
        <label>
          Name <input name="user" required maxLength={40} pattern=".*\S.*" autoComplete="username" />
        </label>
        <button type="submit">Log in</button>
      </form>
    )
  return (
    <p className="row">
      <span>
        Logged in as <bdi>{user}</bdi>
      </span>
    </p>
  )
}

// "Log out" must not take the place of "Log in", or the second half of a double click would end the session.
const UserMenu = async () =>
  (await getSession()).user && (
    <form className="row" method="post" action="/logout">
      <a href="/devices">Your devices</a>
      <button type="submit">Log out</button>
    </form>
  )

const ProductButton = ({ action, text, id, name }) => (
  <form action={action}>
    <input type="hidden" name="product" value={id} />
    <button type="submit" aria-label={`${text} ${name}`}>
      {text}
    </button>
  </form>
)

const Cart = async () => {
  const lines = linesOf((await getSession()).cart)
  if (lines.length === 0) return <p>Your cart is empty.</p>
  return (
    <>
      {/* With a new key, the lines appear anew, and ignore the rest of a double click: see shop.css. */}
      <ul key={lines.length}>
        {lines.map(({ id, name, cents, quantity }) => (
          <li key={id}>
            <span>{`${quantity} × ${name}`}</span> {formatPrice(quantity * cents)}
            <ProductButton action={remove} text="Remove" id={id} name={name} />
          </li>
        ))}
      </ul>
      <p>
        <strong>Total: {formatPrice(totalOf(lines))}</strong>
      </p>
    </>
  )
}

export default function Shop() {
  return (
    <main>
      <header className="row">
        <h1>Shop</h1>
        <UserMenu />
      </header>
      <section>
        <h2>Account</h2>
        <Account />
      </section>
      <section>
        <h2>Products</h2>
        <ul>
          {PRODUCTS.map(({ id, name, cents }) => (
            <li key={id}>
              <span>{name}</span> {formatPrice(cents)}
              <ProductButton action={add} text="Add" id={id} name={name} />
            </li>
          ))}
        </ul>
      </section>
      <section id="cart">
        <h2>Cart</h2>
        <Cart />
      </section>
    </main>
  )
}
