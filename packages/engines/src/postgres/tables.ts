/** The names of a region's tables, and the SQL helpers that both the region and the archive use to create tables. */
import type { PostgresLocation } from './location.js'

export const TABLES = ['region', 'members', 'leases', 'heads', 'journal', 'rows', 'notes'] as const

/** The quoted table names. `schema` is undefined if the tables are in the first schema of the search path. */
export type TableNames = { readonly [name in (typeof TABLES)[number]]: string } & {
  readonly schema: string | undefined
}

const quoteIdentifier = (name: string): string => `"${name.replaceAll('"', '""')}"`

export const quoteLiteral = (text: string): string => `E'${text.replace(/['\\]/g, '$&$&')}'`

/** Returns the quoted name of a table, with its schema and prefix. */
export const tableNameOf = ({ schema, prefix }: PostgresLocation, name: string): string =>
  `${schema === undefined ? '' : `${quoteIdentifier(schema)}.`}${quoteIdentifier(prefix + name)}`

export const tableNamesOf = (location: PostgresLocation): TableNames => ({
  ...(Object.fromEntries(TABLES.map((name) => [name, tableNameOf(location, name)])) as TableNames),
  schema: location.schema === undefined ? undefined : quoteIdentifier(location.schema),
})

/** The roles under which the HTTP APIs of Supabase, Neon and PostgREST run the requests of browsers. */
const WEB_ROLES = ['anon', 'anonymous', 'authenticated', 'web_anon', 'web_user']

/**
 * Returns SQL that revokes the access that default privileges gave to `PUBLIC`, and to roles that are open to the web:
 * those above, and all whose rights PostgREST's role `authenticator` can take on. Other roles keep theirs, because a
 * backup of the whole database fails if it cannot read one table.
 */
export const revokeAccessSql = (tables: readonly string[]): string =>
  `do ${quoteLiteral(`declare granted record; begin
    for granted in select distinct oid::regclass as name, grantee from pg_class, aclexplode(relacl)
      where oid = any(array[${tables.map(quoteLiteral)}]::regclass[]) and grantee <> relowner
        and (grantee = 0 or exists (select from pg_roles web
          where rolname in (${[...WEB_ROLES, 'authenticator'].map(quoteLiteral)}) and not rolsuper
            and pg_has_role(web.oid, grantee, 'member')))
    loop
      execute format('revoke all on %s from %s', granted.name,
        case granted.grantee when 0 then 'public' else granted.grantee::regrole::text end);
    end loop; end`)}`
