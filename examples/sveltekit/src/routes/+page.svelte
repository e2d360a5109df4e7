<script>
  import { formatPrice, PRODUCTS, totalOf } from '../catalog.js'
  import '../shop.css'

  const { data } = $props()
</script>

{#snippet productButton(action, text, { id, name })}
  <form method="post" {action}>
    <input type="hidden" name="product" value={id} />
    <button aria-label="{text} {name}">{text}</button>
  </form>
{/snippet}

<main>
  <header class="row">
    <h1>Shop</h1>
    <!-- "Log out" must not take the place of "Log in", or the second half of a double click would end the session. -->
    {#if data.user !== undefined}
      <form class="row" method="post" action="?/logout">
        <a href="/devices" data-sveltekit-reload>Your devices</a>
        <button>Log out</button>
      </form>
    {/if}
  </header>
  <section>
    <h2>Account</h2>
    {#if data.user === undefined}
      <form class="row" method="post" action="?/login">
        <label>Name <input name="user" required maxlength="40" pattern=".*\S.*" autocomplete="username" /></label>
        <button>Log in</button>
      </form>
    {:else}
      <p class="row"><span>Logged in as <bdi>{data.user}</bdi></span></p>
    {/if}
  </section>
  <section>
    <h2>Products</h2>
    <ul>
      {#each PRODUCTS as product (product.id)}
        <li>
          <span>{product.name}</span>
          {formatPrice(product.cents)}
          {@render productButton('?/add', 'Add', product)}
        </li>
      {/each}
    </ul>
  </section>
  <section id="cart">
    <h2>Cart</h2>
    {#if data.lines.length === 0}
      <p>Your cart is empty.</p>
    {:else}
      <ul>
        {#each data.lines as line (line.id)}
          <li>
            <span>{line.quantity} × {line.name}</span>
            {formatPrice(line.quantity * line.cents)}
            {@render productButton('?/remove', 'Remove', line)}
          </li>
        {/each}
      </ul>
      <p><strong>Total: {formatPrice(totalOf(data.lines))}</strong></p>
    {/if}
  </section>
</main>
