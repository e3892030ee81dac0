/** Links to the pages of objects. */
import type { JSX } from 'preact';
import { href } from '../app/location.ts';

export type ObjectKind =
  'service' | 'node' | 'stack' | 'task' | 'network' | 'volume' | 'config' | 'secret' | 'route';

interface LinkProps {
  readonly kind: ObjectKind;
  /** Stacks and volumes have none. */
  readonly id?: string;
  readonly name: string;
}

export function Link({ kind, name, id = name }: LinkProps): JSX.Element {
  return (
    <a class="name" href={href([kind, id])}>
      {name}
    </a>
  );
}
