/** The attributes that a log driver stores with each line, for options such as `labels` and `env`. */
import type Dockerode from 'dockerode';
import { MASK } from '../../../model/access/value-search.ts';
import { concealedOf } from '../../../model/variables/concealed.ts';

const OPTIONS = ['labels', 'labels-regex', 'env', 'env-regex', 'tag'];

/** Turns the engine's text, `key=value,key=value` with URL escapes, into that of a record. */
export type AttributeReader = (text: string) => string;

/** Undefined if the container's lines have no attributes. Values from secrets and configs are masked (ADR 75). */
export function attributeReader({
  Config,
  HostConfig,
}: Dockerode.ContainerInspectInfo): AttributeReader | undefined {
  const options = (HostConfig.LogConfig?.Config ?? {}) as object;
  if (!OPTIONS.some((name) => name in options)) return undefined;
  const { env = [], command = [], args = [] } = concealedOf(Config.Labels) ?? {};
  // A tag is a template, which can have the variables and the command.
  const hidden = env.length + command.length + args.length === 0 ? [] : [...env, 'tag'];
  const shown = (pair: string): string => {
    const [name = ''] = new URLSearchParams(pair).keys();
    return hidden.includes(name) ? pair.replace(/=.*/, `=${encodeURIComponent(MASK)}`) : pair;
  };
  return (text) => (hidden.length === 0 ? text : text.split(',').map(shown).join());
}
