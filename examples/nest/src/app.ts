/** A Nest app in one region. APP_URL is its address in the browser. For any but localhost, the cookie needs HTTPS. */
import { Controller, Get, Module, Param, Post, Session } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import type { NestExpressApplication } from '@nestjs/platform-express'
import { openRegion } from 'sojourn'
import { type AppSession, SessionModule } from 'sojourn/nest'

type Shop = AppSession<{ cart?: { item: string; quantity: number }[]; views?: number }>

@Controller()
class Carts {
  @Get()
  read(@Session() session: Shop) {
    session.views = (session.views ?? 0) + 1
    return { cart: session.cart ?? [], views: session.views }
  }

  @Post('cart/:item')
  add(@Session() session: Shop, @Param('item') item: string) {
    session.cart ??= []
    const line = session.cart.find((line) => line.item === item)
    if (line) line.quantity += 1
    else session.cart.push({ item, quantity: 1 })
    return { cart: session.cart }
  }

  @Post('logout')
  logOut(@Session() session: Shop) {
    return session.destroy().then(() => ({}))
  }
}

// Requests at the same time keep each other's items, even the first ones, and their quantities and views add up.
const merging = { merge: ['/cart'], counters: ['/cart/*/quantity', '/views'] }

const sessions = () => openRegion({ region: 'eu', location: './data/eu' })
const options = { sessions, ...merging, cookie: { url: process.env.APP_URL ?? 'http://localhost:3000' } }
@Module({ imports: [SessionModule.forRoot(options)], controllers: [Carts] })
class App {}

const app = await NestFactory.create<NestExpressApplication>(App, { forceCloseConnections: true })
app.enableShutdownHooks([], { useProcessExit: true }) // closes the region
await app.listen(process.env.PORT ?? 3000)
console.log(`eu ${await app.getUrl()}`)
