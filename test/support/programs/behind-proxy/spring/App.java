package app;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.support.ServletUriComponentsBuilder;
import org.springframework.web.servlet.view.RedirectView;

/** Responds at /items/ with that page's absolute URL, and redirects /items to it. */
@SpringBootApplication
@RestController
public class App {
  @RequestMapping("/items/")
  String items() {
    return ServletUriComponentsBuilder.fromCurrentRequest().toUriString();
  }

  @RequestMapping("/items")
  RedirectView redirect() {
    return new RedirectView("/items/");
  }

  public static void main(String[] args) {
    SpringApplication.run(App.class, args);
  }
}
