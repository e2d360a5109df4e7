export default ({ context }) => ({ user: context.session.user ?? null })
