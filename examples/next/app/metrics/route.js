import { connection } from 'next/server'
import { register } from 'prom-client'

export const GET = async () => {
  await connection()
  return new Response(await register.metrics(), { headers: { 'content-type': register.contentType } })
}
