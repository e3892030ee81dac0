/** Reads a database's rows from its files. */
import { POSTGRES_HOME } from '../../support/needs.ts';
import type { Project } from '../project.ts';

/** A script that prints the rows in `directory`, and changes nothing there. PostgreSQL recovers a copy. */
export function printRows({ database }: Project, directory: string): string {
  if (database !== 'postgres') return `xargs <${directory}/rows`;
  // Numbers in the server's log would pass for rows.
  const server = `setpriv --reuid=nobody ${POSTGRES_HOME}/bin/postgres --single -F -c log_min_messages=fatal -D $copy postgres`;
  return [
    `copy=$(mktemp -d); trap 'rm -r $copy' EXIT; cp -r ${directory}/. $copy; cd $copy`,
    'rm -f postmaster.pid; chown -R nobody .',
    `echo "copy orders to '$copy/rows'" | ${server} >/dev/null; xargs <rows`,
  ].join('\n');
}
