import { respondTo } from '../../../routes.mjs'

export const GET = ({ url, locals }) => respondTo(url, locals.session)
export const POST = GET
