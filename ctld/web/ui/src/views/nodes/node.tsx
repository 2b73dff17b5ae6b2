import { Page } from "../../components/layout";

export function NodeView({ name }: { name: string }) {
  return <Page title={name} />;
}
