import type { INestApplication } from '@nestjs/common'
import type { MiddlewareOptions } from '@sojourn/middleware'

export const createApp: (
  answer: (url: string, session: object, request: object) => Promise<unknown>,
  options: MiddlewareOptions,
  adapter?: object,
) => Promise<INestApplication>
