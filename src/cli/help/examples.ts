/** The examples that daily commands show before their flags. The command reference has them too, where a test parses them. */
import type { Command } from 'commander';
import { fullName } from '../command.ts';

const EXAMPLES = [
  'up',
  'up -f compose.yaml -f production.yaml',
  'up --follow https://git.example.com/team/shop.git',
  'stack commits shop last',
  'stack values shop -e SMTP_HOST=mail.example.com --secret-file db_password.txt',
  'down',
  'down -p shop',
  'init --advertise-addr 192.0.2.1',
  'service create --name web --replicas 3 -p 8080:80 nginx:1.27',
  'service create --name shop --route shop.example.com=8080 -e MODE=live shop:1',
  'service create --name agent --mode global agent:1',
  'service update --image nginx:1.28 --update-order start-first web',
  'service update --env-add MODE=test shop',
  'service update --force web   # restarts its tasks',
  'service scale web=5',
  'service rollback web',
  'service ls',
  'service ps web',
  'service ps --at 2h web   # two hours ago',
  'service logs --follow --tail 20 web',
  'service inspect --pretty web',
  'service explain web',
  'volume ls --filter dangling=true',
  'volume restore --at 2h shop_data',
  'volume restore --as shop_check shop_data',
  'volume files shop_data:uploads',
  'volume cp --at 2h shop_data:uploads/logo.png .',
  'volume move shop_data server2',
  'stack deploy -c compose.yml shop',
  'stack deploy --atomic -c compose.yml shop   # rolls back if it fails',
  'stack deploy -c manifests/ blog   # Kubernetes files',
  'stack diff -c compose.yml shop',
  'stack rollback shop',
  'stack backup shop',
  'stack restore --into staging shop',
  'node ls',
  'node add --manager ssh://root@server2',
  'node update --availability drain server2',
  'node update --label-add disk=ssd server2',
  'route ls',
  'route ca > routes-ca.crt',
  'secret create db-password password.txt',
  'exec -it web.1 sh',
  'dashboard --port 7000',
  'doctor',
  'doctor server2',
].map((line) => `swarmd ${line}`);

/** A group of commands has the first example of each member. */
export function examplesOf(command: Command): string[] {
  if (command.commands.length > 0) return command.commands.flatMap((one) => examplesOf(one).slice(0, 1));
  return EXAMPLES.filter((line) => `${line} `.startsWith(`${fullName(command)} `));
}
