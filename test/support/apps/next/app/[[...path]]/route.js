import { notFound, redirect } from 'next/navigation'
import { isEnding, respondTo } from '../../routes.mjs'
import { getSession } from '../../sessions.js'

export const GET = async (request) => {
  const session = await getSession()
  const response = await respondTo(request.url, session, { redirect: () => redirect('/'), refusal: notFound })
  if (!isEnding(request.url)) await session.save()
  return response
}
export const POST = GET
