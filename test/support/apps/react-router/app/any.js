import { redirect } from 'react-router'
import { respondTo } from '../routes.mjs'
import { sessionContext } from './session.server.js'

const raise = (response) => {
  throw response
}
const throws = { redirect: () => raise(redirect('/')), refusal: () => raise(new Response(null, { status: 403 })) }

export const loader = ({ request, context }) => respondTo(request.url, context.get(sessionContext), throws)
export const action = loader
