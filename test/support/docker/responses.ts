/** Recorded answers of Docker's Swarm mode, by the version of the docker command that got them, and what differs from them. */
import { fileURLToPath } from 'node:url';
import { execChecked } from '../../e2e/lib/processes.ts';
import { type Answer, differences } from './side.ts';

export function answersFile(version: string): string {
  return fileURLToPath(new URL(`../../compliance/docker-answers/cli-${version}.json`, import.meta.url));
}

/** Version of a docker command, `20.10`. */
export async function clientVersion(command: string): Promise<string> {
  const text = await execChecked([command, '--version']);
  const version = /version (\d+\.\d+)/.exec(text)?.[1];
  if (version === undefined) throw new Error(`${command} --version says ${text}`);
  return version;
}

/** Differences that are meant, by where they are found; docs/reference/docker-compatibility.md holds every reason. */
export const meantDifferences: readonly (readonly [reason: string, found: RegExp])[] = [
  [
    'Nodes send a heartbeat every second (Docker: every five), and traffic between tasks uses port 4790 (Docker: 4789).',
    /Cluster\.(Spec\.Dispatcher\.HeartbeatPeriod|DataPathPort): /,
  ],
  ['The address pool is always returned.', /Cluster\.DefaultAddrPool: /],
  [
    'Errors name objects where Docker gives their ids, and add advice.',
    /stderr: "Error response from daemon: .*(in use|already exists|last manager)/,
  ],
  [
    'Messages, statuses and validation are those of API 1.50, whichever version the client requests.',
    /EnableIPv4: absent/,
  ],
  ['The restart policy is always returned.', /PreviousSpec\.TaskTemplate\.RestartPolicy: absent/],
];

/** What answers of swarmd differ in from Docker's without that being meant, by command line. */
export function unexpectedDifferences(
  expected: Readonly<Record<string, Answer>>,
  found: Readonly<Record<string, Answer>>,
): string[] {
  return Object.entries(expected).flatMap(([line, answer]) =>
    differences(answer, found[line])
      .filter((difference) => !meantDifferences.some(([, place]) => place.test(difference)))
      .map((difference) => `${line}\n      ${difference}`),
  );
}
