/** The shop's pages, as HTML. */
import { formatPrice, linesOf, PRODUCTS, totalOf } from './catalog.js'

const escapeHtml = (text) => text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)

const renderAccount = (user) =>
  user === undefined
    ? `<form class="row" method="post" action="/login">
        <label>Name <input name="user" required maxlength="40" pattern=".*\\S.*" autocomplete="username"></label>
        <button>Log in</button>
      </form>`
    : `<p class="row"><span>Logged in as <bdi>${escapeHtml(user)}</bdi></span></p>`

/** "Log out" must not take the place of "Log in", or the second half of a double click would end the session. */
const USER_MENU = `<form class="row" method="post" action="/logout">
  <a href="/devices">Your devices</a> <button>Log out</button>
</form>`

const renderProduct = ({ id, name, cents }) => `<li>
  <span>${name}</span> ${formatPrice(cents)}
  <form method="post" action="/cart/${id}"><button aria-label="Add ${name}">Add</button></form>
</li>`

const renderLine = ({ id, name, cents, quantity }) => `<li>
  <span>${quantity} × ${name}</span> ${formatPrice(quantity * cents)}
  <form method="post" action="/cart/${id}/remove"><button aria-label="Remove ${name}">Remove</button></form>
</li>`

const renderCart = (lines) =>
  lines.length === 0
    ? '<p>Your cart is empty.</p>'
    : `<ul>${lines.map(renderLine).join('')}</ul> <p><strong>Total: ${formatPrice(totalOf(lines))}</strong></p>`

const renderPage = (title, content, menu = '') => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${title}</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/shop.css">
<main><header class="row"><h1>${title}</h1> ${menu}</header> ${content}</main>
</html>`

export const renderShop = ({ user, cart }) =>
  renderPage(
    'Shop',
    `<section><h2>Account</h2> ${renderAccount(user)}</section>
    <section><h2>Products</h2> <ul>${PRODUCTS.map(renderProduct).join('')}</ul></section>
    <section id="cart"><h2>Cart</h2> ${renderCart(linesOf(cart))}</section>`,
    user && USER_MENU,
  )

/** A page with one message, and the way back. */
const renderMessage = (text) =>
  renderPage('Shop', `<section><p role="alert">${escapeHtml(text)}</p><a href="/">Back to the shop</a></section>`)

/** An error handler. That of Express would show the visitor a stack trace. */
export const showError = (error, _req, res, next) => {
  if (res.headersSent) return next(error)
  console.error(error)
  const status = error.status ?? 500
  const text = status < 500 ? 'The shop has refused this request.' : 'The shop cannot answer right now.'
  res.status(status).send(renderMessage(`${text} Please try again.`))
}
