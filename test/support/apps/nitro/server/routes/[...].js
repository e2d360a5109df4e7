import { respondTo } from '../../routes.mjs'

export default ({ path, context }) => respondTo(path, context.session)
