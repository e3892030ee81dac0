/** Compares the facts of two sides, and decides which differences `up` has announced. */

/** Values by `SERVICE KIND [DETAIL]`, such as `web variable PORT`. */
export type Facts = ReadonlyMap<string, string>;

export interface Difference {
  readonly fact: string;
  readonly compose: string | undefined;
  readonly swarmd: string | undefined;
  /** The line of `up` that names the service, and a key that decides this kind of fact. */
  readonly announcement: string | undefined;
}

const FILE_KEYS = ['volumes', 'tmpfs', 'secrets', 'configs'];
const KEYS: Readonly<Record<string, readonly string[]>> = {
  access: FILE_KEYS,
  command: ['command', 'entrypoint'],
  content: FILE_KEYS,
  directory: ['working_dir'],
  hostname: ['hostname'],
  overtakes: ['depends_on'],
  peer: ['networks', 'network_mode', 'links'],
  port: ['ports'],
  starts: ['restart'],
  user: ['user', 'group_add'],
  variable: ['environment', 'env_file'],
};

/** `said` is the standard error of swarmd's `up`. */
export function differencesOf(compose: Facts, swarmd: Facts, said: string): Difference[] {
  const warnings = said.split('\n').filter((line) => /^(warning|note): /.test(line));
  return [...new Set([...compose.keys(), ...swarmd.keys()])]
    .filter((fact) => compose.get(fact) !== swarmd.get(fact))
    .map((fact) => {
      const [service, kind = ''] = fact.split(' ');
      const keys = (KEYS[kind] ?? []).map((key) => `services.${service}.${key}`);
      const announcement = warnings.find((line) => keys.some((key) => line.includes(key)));
      return { fact, compose: compose.get(fact), swarmd: swarmd.get(fact), announcement };
    });
}

/** The lines that one side has more often than the other. */
export function unmatchedLines(compose: readonly string[], swarmd: readonly string[]): string[] {
  const surplus = new Map<string, number>();
  for (const line of compose) surplus.set(line, (surplus.get(line) ?? 0) + 1);
  for (const line of swarmd) surplus.set(line, (surplus.get(line) ?? 0) - 1);
  return [...surplus]
    .filter(([, count]) => count !== 0)
    .map(([line, count]) => `only ${count > 0 ? 'Compose' : 'swarmd'}: ${line}`);
}

export function describeDifference({ fact, compose, swarmd, announcement }: Difference): string {
  const text = `${fact}: Compose ${JSON.stringify(compose)}, swarmd ${JSON.stringify(swarmd)}`;
  return announcement === undefined ? text : `${text} (${announcement})`;
}
