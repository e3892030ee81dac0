/** Hides the values of variables from secrets and configs in the engine's descriptions of containers (ADR 75). */
import { indexValues, MASK, withoutValues } from '../../../model/access/value-search.ts';
import { CONCEALED_LABEL, concealedOf } from '../../../model/variables/concealed.ts';
import { parseExactly } from '../exact-json.ts';

type Labels = Readonly<Record<string, string>> | null;

/** A container as the engine lists it, or as it inspects it. */
interface Container {
  readonly Labels?: Labels;
  Command?: string;
  Path?: string;
  Args?: string[] | null;
  readonly Config?: {
    readonly Labels?: Labels;
    Env?: string[] | null;
    Entrypoint?: string[] | null;
    Cmd?: string[] | null;
  };
  readonly State?: { Error?: string; readonly Health?: { readonly Log?: { Output?: string }[] | null } };
}

/** Whether the response to a GET of this path of the engine describes containers. */
export function describesContainers(path: string): boolean {
  return /^\/(?:containers\/(?:.+\/)?json|system\/df)\/?$/.test(path);
}

/** The response without those values. */
export function withoutConcealed(json: string): string {
  if (!json.includes(`"${CONCEALED_LABEL}"`)) return json;
  const parsed = parseExactly(json, (object) => {
    if ('Id' in object) conceal(object as Container);
  });
  return `${JSON.stringify(parsed)}\n`;
}

function conceal(container: Container): void {
  const { Config: config, State: state } = container;
  const concealed = concealedOf(config?.Labels ?? container.Labels);
  if (concealed === null) return;
  if (container.Command !== undefined && concealed.command.length + concealed.args.length > 0)
    container.Command = MASK;
  if (config === undefined) return;
  const values: string[] = [];
  const hide = (value: string): string => {
    values.push(value);
    return MASK;
  };
  const hideAt = (words: string[], indexes: readonly number[]): string[] =>
    words.map((word, index) => (indexes.includes(index) ? hide(word) : word));
  config.Entrypoint &&= hideAt(config.Entrypoint, concealed.command);
  config.Cmd &&= hideAt(config.Cmd, concealed.args);
  const shown = (word: string): string => (values.includes(word) ? MASK : word);
  container.Path &&= shown(container.Path);
  container.Args &&= container.Args.map(shown);
  config.Env &&= config.Env.map((entry) => {
    const name = entry.split('=', 1)[0] ?? '';
    return concealed.env.includes(name) ? `${name}=${hide(entry.slice(name.length + 1))}` : entry;
  });
  const indexes = [indexValues(values)];
  if (state?.Error) state.Error = withoutValues(state.Error, indexes);
  for (const run of state?.Health?.Log ?? []) run.Output &&= withoutValues(run.Output, indexes);
}
