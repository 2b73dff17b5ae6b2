import { Page } from "../../components/layout";

export function OverviewView() {
  return <Page title="Overview" />;
}
